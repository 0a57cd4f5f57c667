//! The command line: the flags of `temporal server start-dev` and of `temporal-server`, so that what starts Temporal's
//! servers starts this one.

use std::{
    collections::BTreeMap,
    ffi::OsString,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    path::PathBuf,
};

use clap::{ArgAction, Args, CommandFactory, Parser, Subcommand, error::ErrorKind};
use clap_complete::Shell;
use perdure_config::{Assignment, Environment};
use perdure_proto::api::enums::IndexedValueType;

use crate::{
    DevPorts, DynamicConfigOptions, LogFormat, LogLevel, LogOptions, StartDevOptions, StartError, StartOptions,
    TimeSkipping,
    chaos::{self, ChaosOptions},
    config_check::{CheckOptions, ConfigCommand},
    config_flags::ConfigFlags,
    error::EXIT_CODES,
    operator::{
        Operate,
        explain::AuthCommand,
        flags::{DbCommand, DescribeFlags},
        rebuild::VisibilityCommand,
        tls::TlsCommand,
    },
    options::{CONSOLE_PORT_DISTANCE, DEFAULT_NAMESPACE, DEFAULT_PORT},
    services::Frontends,
    simulate::{self, SimulateOptions},
    start_flags::{START_EXAMPLES, StartFlags},
};

/// What the command line asks for.
#[derive(Debug, PartialEq)]
pub enum Command {
    /// `start`. Which frontends it runs: [`frontends`].
    Start(StartOptions),
    /// `server start-dev`. What it serves beside gRPC: [`dev_ports`].
    StartDev(Box<StartDevOptions>),
    /// `test-server`, and `server start-dev --time-skipping`
    SkipTime(Box<StartDevOptions>, TimeSkipping),
    /// `db`, `visibility`, `describe`, `tls` and `auth`
    Operate(Operate),
    /// `config check`
    ConfigCheck(CheckOptions),
    /// `simulate`, with a log if one was asked for.
    Simulate(SimulateOptions, Option<LogOptions>),
    /// `chaos`, likewise.
    Chaos(Box<ChaosOptions>, Option<LogOptions>),
    /// `--help`, `--version` and `completion`: print this to stdout and end well.
    Print(String),
}

/// Reads the command line. The first argument is the program's name.
pub fn parse<I, T>(arguments: I) -> Result<Command, StartError>
where
    I: IntoIterator<Item = T>,
    T: Into<OsString> + Clone,
{
    parse_in(arguments, &|name| std::env::var(name).ok())
}

/// The same with the variables of `environment`.
pub(crate) fn parse_in<I, T>(arguments: I, environment: Environment<'_>) -> Result<Command, StartError>
where
    I: IntoIterator<Item = T>,
    T: Into<OsString> + Clone,
{
    let mut arguments: Vec<OsString> = arguments.into_iter().map(Into::into).collect();
    if arguments.get(1).and_then(|first| first.to_str()).is_some_and(is_number) {
        // As SDKs start a test server: they know no commands.
        arguments.insert(1, TEST_SERVER.into());
    }
    match Cli::try_parse_from(arguments) {
        Ok(Cli { command, global, before }) => match command {
            TopCommand::Start(flags) => {
                let (log, allowed) = ((global.log_level, global.log_format), before.allow_no_auth);
                flags.into_options(before.into(), allowed, log, environment).map(Command::Start)
            }
            _ if before != BeforeFlags::default() => {
                Err(StartError::Usage(format!("{} goes with perdure start", before.given().join(", "))))
            }
            TopCommand::Server { command: ServerCommand::StartDev(flags) } => flags.into_command(&global),
            TopCommand::TestServer(flags) => Ok(flags.into_command(&global)),
            TopCommand::Config { command: ConfigCommand::Check(options) } => Ok(Command::ConfigCheck(options)),
            TopCommand::Simulate(options) => {
                Ok(Command::Simulate(options.with_profile(global.client.profile.as_deref())?, global.asked_log()))
            }
            TopCommand::Chaos(options) => Ok(Command::Chaos(options, global.asked_log())),
            TopCommand::Completion { shell } => Ok(Command::Print(completion(shell))),
            TopCommand::Db { command } => {
                command.into_command(global.client.json()?, environment).map(Command::Operate)
            }
            TopCommand::Visibility { command } => {
                let options = command.into_options(global.client.json()?, environment)?;
                Ok(Command::Operate(Operate::Rebuild(options)))
            }
            TopCommand::Describe(flags) => Ok(Command::Operate(flags.into_command(global.client.json()?))),
            TopCommand::Tls { command: TlsCommand::Init(options) } => Ok(Command::Operate(Operate::TlsInit(options))),
            TopCommand::Tls { command: TlsCommand::Check(flags) } => {
                flags.into_options(environment).map(|options| Command::Operate(Operate::TlsCheck(options)))
            }
            TopCommand::Auth { command } => {
                command.into_options(environment).map(|options| Command::Operate(Operate::Explain(options)))
            }
        },
        Err(error) => match error.kind() {
            ErrorKind::DisplayHelp
            | ErrorKind::DisplayVersion
            | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => Ok(Command::Print(error.render().to_string())),
            _ => Err(StartError::Usage(one_line(&error.render().to_string()))),
        },
    }
}

/// What a command line for a development server has it serve beside its gRPC service.
pub fn dev_ports<I, T>(arguments: I) -> DevPorts
where
    I: IntoIterator<Item = T>,
    T: Into<OsString> + Clone,
{
    match Cli::try_parse_from(arguments) {
        Ok(Cli { command: TopCommand::Server { command: ServerCommand::StartDev(flags) }, .. }) => flags.ports(),
        // Test servers are for programs alone.
        Ok(_) | Err(_) => DevPorts::default(),
    }
}

/// The frontends that a command line of `start` asks for, which [`parse`] has accepted.
pub fn frontends<I, T>(arguments: I) -> Frontends
where
    I: IntoIterator<Item = T>,
    T: Into<OsString> + Clone,
{
    let Ok(Cli { command: TopCommand::Start(flags), .. }) = Cli::try_parse_from(arguments) else {
        return Frontends::default();
    };
    flags.services(&|name| std::env::var(name).ok()).map(|(_, frontends)| frontends).unwrap_or_default()
}

const ABOUT: &str = "Perdure runs durable workflows. Every Temporal SDK and the temporal command line \
work with it.";

const EXAMPLES: &str = "\
Examples:
  Start a development server that forgets everything when it stops:
      perdure server start-dev
  Keep workflows in a file:
      perdure server start-dev --db-filename perdure.db
  Then, in another terminal:
      temporal operator namespace list --address localhost:7233";

const START_DEV_EXAMPLES: &str = "\
Examples:
  Keep workflows in a file, across restarts and crashes:
      perdure server start-dev --db-filename perdure.db
  Another port, two more namespaces and a search attribute:
      perdure server start-dev --port 7000 -n orders -n billing --search-attribute Customer=Keyword
  A limit of Temporal's dynamic configuration:
      perdure server start-dev --dynamic-config-value limit.maxIDLength=500";

/// The command of the test server.
const TEST_SERVER: &str = "test-server";

const TEST_SERVER_EXAMPLES: &str = "\
Example:
  With the Python SDK:
      WorkflowEnvironment.start_time_skipping(test_server_existing_path=\"/usr/bin/perdure\")";

const COMPLETION_HELP: &str = "\
Example:
      source <(perdure completion bash)";

#[derive(Parser)]
#[command(name = "perdure", version = crate::VERSION, about = ABOUT, after_help = EXAMPLES)]
#[command(arg_required_else_help = true, args_override_self = true)]
struct Cli {
    #[command(subcommand)]
    command: TopCommand,
    #[command(flatten)]
    global: GlobalFlags,
    #[command(flatten)]
    before: BeforeFlags,
}

/// Flags of `start` that may stand before it, as before `temporal-server start`. Others are global already.
#[derive(Args, Debug, Default, PartialEq)]
struct BeforeFlags {
    #[arg(long, short, hide = true)]
    root: Option<String>,
    #[arg(long, short, hide = true)]
    config: Option<String>,
    #[arg(long, alias = "az", hide = true)]
    zone: Option<String>,
    #[arg(long, hide = true)]
    allow_no_auth: bool,
}

#[derive(Subcommand)]
enum TopCommand {
    /// Run a server in production, from Temporal's static configuration.
    ///
    /// Takes the flags of `temporal-server start`.
    #[command(args_override_self = true, after_help = format!("{START_EXAMPLES}\n\n{EXIT_CODES}"))]
    Start(Box<StartFlags>),
    /// Run a server.
    #[command(arg_required_else_help = true, args_override_self = true)]
    Server {
        #[command(subcommand)]
        command: ServerCommand,
    },
    /// Run the server that time-skipping test environments of SDKs start: a workflow's year passes in an instant.
    ///
    /// Takes the command line of Temporal's test server, also without the command's name: perdure PORT.
    #[command(name = TEST_SERVER, arg_required_else_help = true, args_override_self = true, after_help = TEST_SERVER_EXAMPLES)]
    TestServer(TestServerFlags),
    /// Look after a database.
    #[command(arg_required_else_help = true)]
    Db {
        #[command(subcommand)]
        command: DbCommand,
    },
    /// Look after lists of executions.
    #[command(arg_required_else_help = true)]
    Visibility {
        #[command(subcommand)]
        command: VisibilityCommand,
    },
    /// Show what a running server knows of itself, with -o json as JSON.
    #[command(arg_required_else_help = true)]
    Describe(DescribeFlags),
    /// Look at configuration files.
    #[command(arg_required_else_help = true, args_override_self = true)]
    Config {
        #[command(subcommand)]
        command: ConfigCommand,
    },
    /// Make and check certificates.
    #[command(arg_required_else_help = true)]
    Tls {
        #[command(subcommand)]
        command: TlsCommand,
    },
    /// Look at who may do what.
    #[command(arg_required_else_help = true)]
    Auth {
        #[command(subcommand)]
        command: AuthCommand,
    },
    /// Simulate a cluster under faults, and see whether it keeps its promises.
    #[command(args_override_self = true, after_help = simulate::EXAMPLES)]
    Simulate(SimulateOptions),
    /// Put a real cluster under load and faults, and see whether it keeps its promises.
    ///
    /// The cluster is made for it and removed after, unless one of yours is named.
    #[command(args_override_self = true, after_help = chaos::EXAMPLES)]
    Chaos(Box<ChaosOptions>),
    /// Print what a shell needs to complete this program's commands and flags.
    #[command(after_help = COMPLETION_HELP)]
    Completion {
        /// The shell.
        shell: Shell,
    },
}

#[derive(Subcommand)]
enum ServerCommand {
    /// Run a development server: one process, one node, no security, in memory or on a SQLite file.
    ///
    /// Takes the flags of `temporal server start-dev`.
    #[command(args_override_self = true, after_help = format!("{START_DEV_EXAMPLES}\n\n{EXIT_CODES}"))]
    StartDev(Box<StartDevFlags>),
}

/// The command line of Temporal's test server.
#[derive(Args)]
struct TestServerFlags {
    /// Port of the gRPC service; 0 takes a free one.
    port: u16,
    /// Skip time from the start, not only once a client unlocks it.
    #[arg(long)]
    enable_time_skipping: bool,
}

impl TestServerFlags {
    fn into_command(self, global: &GlobalFlags) -> Command {
        let options = StartDevOptions {
            frontend: SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), self.port),
            log: global.server_log(),
            without_effect: global.client.given(),
            ..StartDevOptions::default()
        };
        let time = TimeSkipping { locked: !self.enable_time_skipping, any_namespace: true };
        Command::SkipTime(Box::new(options), time)
    }
}

/// Flags of every command of Temporal's command line.
#[derive(Args)]
#[command(next_help_heading = "Logging")]
struct GlobalFlags {
    /// Least level that is logged; logs go to stderr.
    /// [default: warn; with start, what the configuration says]
    #[arg(long, global = true, value_enum, ignore_case = true)]
    log_level: Option<LogLevel>,
    /// Form of a log line. [default: text; with start, what the configuration says]
    #[arg(long, global = true, value_enum, ignore_case = true)]
    log_format: Option<LogFormat>,
    #[command(flatten)]
    client: ClientFlags,
}

impl GlobalFlags {
    /// The log of a server that is started without a configuration.
    fn server_log(&self) -> LogOptions {
        LogOptions {
            level: self.log_level.unwrap_or(LogLevel::Warn),
            format: self.log_format.unwrap_or(LogFormat::Text),
        }
    }

    /// A log for a command that has none unless it is asked for.
    fn asked_log(&self) -> Option<LogOptions> {
        let format = self.log_format.unwrap_or(LogFormat::Text);
        self.log_level.map(|level| LogOptions { level, format })
    }
}

/// Global flags that only concern a client. Taken because wrappers around Temporal's command line pass them.
#[derive(Args)]
struct ClientFlags {
    #[arg(long, global = true, hide = true)]
    color: Option<String>,
    #[arg(long, short, global = true, hide = true)]
    env: Option<String>,
    #[arg(long, global = true, hide = true)]
    env_file: Option<String>,
    #[arg(long, global = true, hide = true)]
    config_file: Option<String>,
    #[arg(long, global = true, hide = true)]
    profile: Option<String>,
    #[arg(long, global = true, hide = true)]
    disable_config_env: bool,
    #[arg(long, global = true, hide = true)]
    disable_config_file: bool,
    #[arg(long, global = true, hide = true)]
    client_connect_timeout: Option<String>,
    #[arg(long, global = true, hide = true)]
    command_timeout: Option<String>,
    #[arg(long, global = true, hide = true)]
    no_json_shorthand_payloads: bool,
    #[arg(long, short, global = true, hide = true)]
    output: Option<String>,
    #[arg(long, global = true, hide = true)]
    time_format: Option<String>,
}

#[derive(Args)]
struct StartDevFlags {
    /// File for all state, made if it does not exist; without it state is lost when the server stops.
    #[arg(long, short = 'f', value_name = "FILE")]
    db_filename: Option<PathBuf>,
    /// Port of the gRPC service; 0 takes a free one.
    #[arg(long, short, default_value_t = DEFAULT_PORT)]
    port: u16,
    /// Port of the HTTP API; a free one unless given.
    #[arg(long, value_name = "PORT", default_value_t = 0, hide_default_value = true)]
    http_port: u16,
    /// IP address of the gRPC service, the HTTP API and metrics.
    #[arg(long, value_name = "IP", default_value = "localhost", value_parser = ip)]
    ip: IpAddr,
    /// Namespace to make at start; may be given again. "default" is always made.
    #[arg(long, short, value_name = "NAME")]
    namespace: Vec<String>,
    /// Search attribute to register, as KEY=TYPE; may be given again. Types: Text, Keyword, Int, Double,
    /// Bool, Datetime, KeywordList.
    #[arg(long, value_name = "KEY=TYPE")]
    search_attribute: Vec<String>,
    /// Port of the Prometheus endpoint /metrics; a free one unless given.
    #[arg(long, value_name = "PORT", default_value_t = 0, hide_default_value = true)]
    metrics_port: u16,
    /// Dynamic config value, as KEY=VALUE with a JSON value; may be given again. Text needs quotes of its
    /// own: 'history.longPollExpirationInterval="10s"'.
    #[arg(long, value_name = "KEY=VALUE")]
    dynamic_config_value: Vec<String>,
    /// File of dynamic config in Temporal's format, read again when it changes.
    #[arg(long, value_name = "FILE")]
    dynamic_config_file: Option<PathBuf>,
    /// SQLite pragma, as NAME=VALUE; may be given again.
    #[arg(long, value_name = "NAME=VALUE")]
    sqlite_pragma: Vec<String>,
    /// Skip the time in which nothing happens, for tests: a workflow's year passes in an instant. Clients may lock time
    /// (temporal.api.testservice). Goes without --db-filename.
    #[arg(long)]
    time_skipping: bool,
    /// Print the configuration in force to stderr.
    #[arg(long, action = ArgAction::Set, num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value_t = false, hide_default_value = true, hide_possible_values = true, value_name = "BOOL")]
    log_config: bool,
    /// Port of the console, the server's web pages; 0 takes a free one. [default: that of --port + 1000]
    #[arg(long, value_name = "PORT")]
    ui_port: Option<u16>,
    /// IP address of the console. [default: that of --ip]
    #[arg(long, value_name = "IP", value_parser = ip)]
    ui_ip: Option<IpAddr>,
    /// Codec server that browsers ask for the console, unless they have named another.
    #[arg(long, value_name = "URL")]
    ui_codec_endpoint: Option<String>,
    /// No console.
    #[arg(long, action = ArgAction::Set, num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value_t = false, hide_default_value = true, hide_possible_values = true, value_name = "BOOL")]
    headless: bool,
    #[command(flatten)]
    unbuilt: UnbuiltFlags,
}

/// Flags of parts that this release does not have. Taken, and named in one line of the log.
#[derive(Args)]
#[command(next_help_heading = "Taken without effect (the console needs no such thing)")]
struct UnbuiltFlags {
    /// Base path of the Web UI.
    #[arg(long, value_name = "PATH")]
    ui_public_path: Option<String>,
    /// Path of the Web UI's own assets.
    #[arg(long, value_name = "PATH")]
    ui_asset_path: Option<String>,
    /// No news in the Web UI.
    #[arg(long, action = ArgAction::Set, num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value_t = false, hide_default_value = true, hide_possible_values = true, value_name = "BOOL")]
    ui_disable_news_fetch: bool,
}

impl StartDevFlags {
    fn ports(&self) -> DevPorts {
        // Where that port cannot be, a free one is as good.
        let usual = if self.port == 0 { 0 } else { self.port.checked_add(CONSOLE_PORT_DISTANCE).unwrap_or(0) };
        let console = SocketAddr::new(self.ui_ip.unwrap_or(self.ip), self.ui_port.unwrap_or(usual));
        DevPorts {
            http: Some(SocketAddr::new(self.ip, self.http_port)),
            console: (!self.headless).then_some(console),
            codec: self.ui_codec_endpoint.clone().filter(|endpoint| !endpoint.is_empty()),
        }
    }

    fn into_command(self, global: &GlobalFlags) -> Result<Command, StartError> {
        let mut without_effect = self.unbuilt.given();
        without_effect.extend(global.client.given());
        let database = self.db_filename.filter(|path| !path.as_os_str().is_empty());
        if self.time_skipping && database.is_some() {
            return Err(StartError::Usage(
                "--time-skipping goes without --db-filename: what is stored would lie in the future at the next start"
                    .to_owned(),
            ));
        }
        let options = Box::new(StartDevOptions {
            frontend: SocketAddr::new(self.ip, self.port),
            namespaces: namespaces(self.namespace)?,
            database,
            sqlite_pragmas: self.sqlite_pragma.iter().map(|text| pragma(text)).collect::<Result<_, _>>()?,
            search_attributes: search_attributes(&self.search_attribute)?,
            dynamic_config: DynamicConfigOptions {
                file: self.dynamic_config_file,
                values: self
                    .dynamic_config_value
                    .iter()
                    .map(|text| Assignment::from_flag(text))
                    .collect::<Result<_, _>>()?,
            },
            metrics: SocketAddr::new(self.ip, self.metrics_port),
            log: global.server_log(),
            print_config: self.log_config,
            without_effect,
        });
        Ok(if self.time_skipping {
            Command::SkipTime(options, TimeSkipping { locked: false, any_namespace: false })
        } else {
            Command::StartDev(options)
        })
    }
}

impl BeforeFlags {
    fn given(&self) -> Vec<&'static str> {
        given(&[
            ("--root", self.root.is_some()),
            ("--config", self.config.is_some()),
            ("--zone", self.zone.is_some()),
            ("--allow-no-auth", self.allow_no_auth),
        ])
    }
}

impl From<BeforeFlags> for ConfigFlags {
    fn from(flags: BeforeFlags) -> Self {
        let BeforeFlags { root, config, zone, allow_no_auth: _ } = flags;
        Self { root, config, zone, ..Self::default() }
    }
}

impl UnbuiltFlags {
    fn given(&self) -> Vec<&'static str> {
        given(&[
            ("--ui-public-path", self.ui_public_path.is_some()),
            ("--ui-asset-path", self.ui_asset_path.is_some()),
            ("--ui-disable-news-fetch", self.ui_disable_news_fetch),
        ])
    }
}

impl ClientFlags {
    /// Whether JSON is asked for.
    fn json(&self) -> Result<bool, StartError> {
        match self.output.as_deref() {
            None | Some("text") => Ok(false),
            Some("json" | "jsonl") => Ok(true),
            Some(other) => Err(StartError::Usage(format!("invalid --output {other:?}: it takes text or json"))),
        }
    }

    fn given(&self) -> Vec<&'static str> {
        given(&[
            ("--color", self.color.is_some()),
            ("--env", self.env.is_some()),
            ("--env-file", self.env_file.is_some()),
            ("--config-file", self.config_file.is_some()),
            ("--profile", self.profile.is_some()),
            ("--disable-config-env", self.disable_config_env),
            ("--disable-config-file", self.disable_config_file),
            ("--client-connect-timeout", self.client_connect_timeout.is_some()),
            ("--command-timeout", self.command_timeout.is_some()),
            ("--no-json-shorthand-payloads", self.no_json_shorthand_payloads),
            ("--output", self.output.is_some()),
            ("--time-format", self.time_format.is_some()),
        ])
    }
}

fn given(flags: &[(&'static str, bool)]) -> Vec<&'static str> {
    flags.iter().filter(|(_, given)| *given).map(|(flag, _)| *flag).collect()
}

fn ip(text: &str) -> Result<IpAddr, String> {
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    match bare {
        "localhost" => Ok(IpAddr::V4(Ipv4Addr::LOCALHOST)),
        "::" => Ok(IpAddr::V6(Ipv6Addr::UNSPECIFIED)),
        _ => bare.parse().map_err(|_| "takes an IP address or localhost".to_owned()),
    }
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// The default namespace and those given, each once.
fn namespaces(given: Vec<String>) -> Result<Vec<String>, StartError> {
    let mut names = vec![DEFAULT_NAMESPACE.to_owned()];
    for name in given {
        if name.is_empty() {
            return Err(StartError::Usage("--namespace takes a name that is not empty".to_owned()));
        }
        if !names.contains(&name) {
            names.push(name);
        }
    }
    Ok(names)
}

fn key_value<'a>(flag: &str, text: &'a str) -> Result<(&'a str, &'a str), StartError> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key, value)),
        Some(_) | None => Err(StartError::Usage(format!("invalid {flag} {text:?}: it takes NAME=VALUE"))),
    }
}

/// Pragmas become SQL text: nothing but one name and one value may pass.
fn pragma(text: &str) -> Result<(String, String), StartError> {
    let (name, value) = key_value("--sqlite-pragma", text)?;
    let plain = |text: &str, others: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(c));
    if !plain(name, "_") || value.is_empty() || !plain(value, "_-.") {
        return Err(StartError::Usage(format!(
            "invalid --sqlite-pragma {text:?}: it takes NAME=VALUE, such as journal_mode=wal"
        )));
    }
    Ok((name.to_owned(), value.to_owned()))
}

/// Search attributes by name; of a name given twice the last type holds.
fn search_attributes(given: &[String]) -> Result<Vec<(String, IndexedValueType)>, StartError> {
    const TYPES: [(&str, IndexedValueType); 7] = [
        ("Text", IndexedValueType::Text),
        ("Keyword", IndexedValueType::Keyword),
        ("Int", IndexedValueType::Int),
        ("Double", IndexedValueType::Double),
        ("Bool", IndexedValueType::Bool),
        ("Datetime", IndexedValueType::Datetime),
        ("KeywordList", IndexedValueType::KeywordList),
    ];
    let mut attributes = BTreeMap::new();
    for text in given {
        let (name, kind) = key_value("--search-attribute", text)?;
        let (_, kind) = TYPES.iter().find(|(name, _)| name.eq_ignore_ascii_case(kind)).ok_or_else(|| {
            StartError::Usage(format!(
                "invalid --search-attribute {text:?}: the type is one of {}",
                TYPES.map(|(name, _)| name).join(", ")
            ))
        })?;
        attributes.insert(name.to_owned(), *kind);
    }
    Ok(attributes.into_iter().collect())
}

/// What `shell` needs to complete the command line.
fn completion(shell: Shell) -> String {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "perdure", &mut script);
    String::from_utf8_lossy(&script).into_owned()
}

/// The parser's message without its usage block, on one line.
fn one_line(message: &str) -> String {
    let paragraphs: Vec<String> = message
        .trim_start_matches("error: ")
        .split("\n\n")
        .map(|paragraph| paragraph.split_whitespace().collect::<Vec<_>>().join(" "))
        .filter(|paragraph| !paragraph.is_empty())
        .filter(|paragraph| !paragraph.starts_with("Usage:") && !paragraph.starts_with("For more information"))
        .collect();
    format!("{} (--help tells more)", paragraphs.join("; "))
}

#[cfg(test)]
#[path = "cli_tests.rs"]
mod tests;
