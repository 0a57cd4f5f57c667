//! The command line. It accepts the flags of `temporal server start-dev` and `temporal-server`, so scripts that start
//! Temporal also start Perdure.

use std::{
    collections::BTreeMap,
    ffi::OsString,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    path::PathBuf,
};

use clap::{
    Arg, ArgAction, Args, CommandFactory, FromArgMatches, Parser, Subcommand,
    error::{ContextKind, ContextValue, ErrorKind},
};
use clap_complete::Shell;
use perdure_config::{Assignment, Environment};
use perdure_proto::api::enums::IndexedValueType;

use crate::{
    DevPorts, DynamicConfigOptions, LogFormat, LogLevel, LogOptions, StartDevOptions, StartError, StartOptions,
    TimeSkipping,
    chaos::{self, ChaosOptions},
    config_check::{CheckOptions, ConfigCommand},
    config_flags::ConfigFlags,
    config_keys,
    error::EXIT_CODES,
    operator::{
        Operate,
        actor::{self, ActorOptions},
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

/// A parsed command line.
#[derive(Debug, PartialEq)]
pub enum Command {
    /// `start`. [`frontends`] returns which frontends it runs.
    Start(StartOptions),
    /// `server start-dev`. [`dev_ports`] returns its ports other than gRPC.
    StartDev(Box<StartDevOptions>),
    /// `test-server`, and `server start-dev --time-skipping`
    SkipTime(Box<StartDevOptions>, TimeSkipping),
    /// `db`, `visibility`, `describe`, `actor`, `tls` and `auth`
    Operate(Operate),
    /// `config check`. [`wants_json`] returns its output format.
    ConfigCheck(CheckOptions),
    /// `simulate`, with log options if `--log-level` was given. [`wants_json`] returns its output format.
    Simulate(SimulateOptions, Option<LogOptions>),
    /// `chaos`, with log options if `--log-level` was given.
    Chaos(Box<ChaosOptions>, Option<LogOptions>),
    /// `--help`, `version`, `config keys` and `completion`: print this to stdout and exit with 0.
    Print(String),
}

/// Parses the command line. The first argument is the program's name.
pub fn parse<I, T>(arguments: I) -> Result<Command, StartError>
where
    I: IntoIterator<Item = T>,
    T: Into<OsString> + Clone,
{
    parse_in(arguments, &|name| std::env::var(name).ok())
}

/// Like [`parse`], with environment variables from `environment`.
pub(crate) fn parse_in<I, T>(arguments: I, environment: Environment<'_>) -> Result<Command, StartError>
where
    I: IntoIterator<Item = T>,
    T: Into<OsString> + Clone,
{
    let mut arguments: Vec<OsString> = arguments.into_iter().map(Into::into).collect();
    if arguments.get(1).and_then(|first| first.to_str()).is_some_and(is_number) {
        // SDKs start a test server with only a port, without a subcommand.
        arguments.insert(1, TEST_SERVER.into());
    }
    match Cli::from_arguments(&arguments) {
        Ok(Cli { command, global, before }) => match command {
            TopCommand::Start(flags) => {
                let (log, allowed) = ((global.log_level, global.log_format), before.allow_no_auth);
                flags.into_options(before.into(), allowed, log, environment).map(Command::Start)
            }
            _ if before != LeadingFlags::default() => {
                Err(StartError::Usage(format!("{} applies only to perdure start", before.given().join(", "))))
            }
            TopCommand::Server { command: ServerCommand::StartDev(flags) } => flags.into_command(&global),
            TopCommand::TestServer(flags) => Ok(flags.into_command(&global)),
            TopCommand::Config { command: ConfigCommand::Check(options) } => {
                global.client.json().map(|_| Command::ConfigCheck(options))
            }
            TopCommand::Config { command: ConfigCommand::Keys } => {
                Ok(Command::Print(config_keys::render(global.client.json()?)))
            }
            TopCommand::Version => Ok(Command::Print(version(global.client.json()?))),
            TopCommand::Simulate(options) => {
                let options = options.with_profile(global.client.profile.as_deref())?;
                global.client.json().map(|_| Command::Simulate(options, global.asked_log()))
            }
            TopCommand::Chaos(options) => {
                Ok(Command::Chaos(Box::new(options.with_json(global.client.json()?)), global.asked_log()))
            }
            TopCommand::Completion { shell } => Ok(Command::Print(completion(shell))),
            TopCommand::Db { command } => {
                command.into_command(global.client.json()?, environment).map(Command::Operate)
            }
            TopCommand::Visibility { command } => {
                let options = command.into_options(global.client.json()?, environment)?;
                Ok(Command::Operate(Operate::Rebuild(options)))
            }
            TopCommand::Actor(options) => options.into_command(global.client.json()?).map(Command::Operate),
            TopCommand::Describe(flags) => flags.into_command(global.client.json()?).map(Command::Operate),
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
            _ => Err(StartError::Usage(
                temporal_hint(&error, &arguments).unwrap_or_else(|| one_line(&error.render().to_string())),
            )),
        },
    }
}

/// The ports other than gRPC that a `server start-dev` command line asks for.
pub fn dev_ports<I, T>(arguments: I) -> DevPorts
where
    I: IntoIterator<Item = T>,
    T: Into<OsString> + Clone,
{
    match Cli::from_arguments(arguments) {
        Ok(Cli { command: TopCommand::Server { command: ServerCommand::StartDev(flags) }, .. }) => flags.ports(),
        // A test server has no console and no HTTP API.
        Ok(_) | Err(_) => DevPorts::default(),
    }
}

/// The frontends that a `start` command line asks for. [`parse`] must have accepted it.
pub fn frontends<I, T>(arguments: I) -> Frontends
where
    I: IntoIterator<Item = T>,
    T: Into<OsString> + Clone,
{
    let Ok(Cli { command: TopCommand::Start(flags), .. }) = Cli::from_arguments(arguments) else {
        return Frontends::default();
    };
    flags.services(&|name| std::env::var(name).ok()).map(|(_, frontends)| frontends).unwrap_or_default()
}

/// True if a command line asks for JSON output. [`parse`] must have accepted it.
pub fn wants_json<I, T>(arguments: I) -> bool
where
    I: IntoIterator<Item = T>,
    T: Into<OsString> + Clone,
{
    Cli::from_arguments(arguments).is_ok_and(|cli| cli.global.client.json().unwrap_or(false))
}

/// The definition of the command line, from which help, completions and `docs/reference/cli.md` are generated.
#[doc(hidden)]
pub fn command() -> clap::Command {
    let root = Cli::command();
    let globals: Vec<Arg> = root.get_arguments().filter(|flag| flag.is_global_set()).cloned().collect();
    root.mut_subcommands(|command| list_globals(command, "", &globals))
}

/// The commands that log.
const LOGGING_COMMANDS: &[&str] = &["start", "server start-dev", "test-server", "simulate", "chaos"];

/// The commands that can print JSON, including their subcommands.
const JSON_COMMANDS: &[&str] = &[
    "config check",
    "config keys",
    "db check",
    "visibility rebuild",
    "describe",
    "actor describe",
    "actor list",
    "simulate",
    "chaos",
    "version",
];

/// Global flags are accepted everywhere and hidden. This adds a visible copy to each command that acts on one.
fn list_globals(mut command: clap::Command, parent: &str, globals: &[Arg]) -> clap::Command {
    let path = format!("{parent}{}", command.get_name());
    for (id, commands) in [("output", JSON_COMMANDS), ("log_level", LOGGING_COMMANDS), ("log_format", LOGGING_COMMANDS)]
    {
        if commands.contains(&path.as_str()) {
            command =
                command.args(globals.iter().filter(|flag| flag.get_id() == id).map(|flag| flag.clone().hide(false)));
        }
    }
    command.mut_subcommands(|command| list_globals(command, &format!("{path} "), globals))
}

/// Commands of the `temporal` CLI that `perdure` does not have.
const TEMPORAL_COMMANDS: &[&str] =
    &["activity", "batch", "env", "nexus", "operator", "schedule", "task-queue", "worker", "workflow"];

/// The subcommands of `temporal config`.
const TEMPORAL_CONFIG_COMMANDS: &[&str] = &["delete", "delete-profile", "get", "list", "set"];

/// Points to the `temporal` CLI if the unknown subcommand is one of its commands.
fn temporal_hint(error: &clap::Error, arguments: &[OsString]) -> Option<String> {
    let Some(ContextValue::String(name)) = error.get(ContextKind::InvalidSubcommand) else { return None };
    let follows_config = arguments.windows(2).any(|pair| pair[0] == "config" && pair[1] == name.as_str());
    let (parent, known) = if follows_config { ("config ", TEMPORAL_CONFIG_COMMANDS) } else { ("", TEMPORAL_COMMANDS) };
    known.contains(&name.as_str()).then(|| {
        format!("'{parent}{name}' is a command of the temporal CLI, which works with Perdure; run: temporal {parent}{name} --help")
    })
}

fn version(json: bool) -> String {
    if json {
        format!("{}\n", serde_json::json!({ "version": crate::VERSION }))
    } else {
        Cli::command().render_version()
    }
}

const ABOUT: &str = "Perdure runs durable workflows. Every Temporal SDK and the temporal command line \
work with it.";

const EXAMPLES: &str = "\
Examples:
  Start an in-memory development server:
      perdure server start-dev
  Keep workflows in a file:
      perdure server start-dev --db-filename perdure.db
  Then, in another terminal:
      temporal operator namespace list --address localhost:7233
  Start a production node:
      perdure start --config-file production.yaml

To work with workflows, schedules and namespaces, use the temporal CLI.";

const START_DEV_EXAMPLES: &str = "\
Examples:
  Keep workflows in a file, across restarts and crashes:
      perdure server start-dev --db-filename perdure.db
  Another port, two more namespaces and a search attribute:
      perdure server start-dev --port 7000 -n orders -n billing --search-attribute Customer=Keyword
  Override a dynamic setting:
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
    before: LeadingFlags,
}

impl Cli {
    fn from_arguments(arguments: impl IntoIterator<Item = impl Into<OsString> + Clone>) -> Result<Self, clap::Error> {
        Self::from_arg_matches(&command().try_get_matches_from(arguments)?)
    }
}

/// Flags of `start` that may precede it, as with `temporal-server start`. Its other flags of that kind are global.
#[derive(Args, Debug, Default, PartialEq)]
struct LeadingFlags {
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
    /// Run a production node from Temporal's static configuration (like temporal-server start).
    ///
    /// For a development server that needs no configuration, use `perdure server start-dev`.
    #[command(args_override_self = true, after_help = format!("{START_EXAMPLES}\n\n{EXIT_CODES}"))]
    Start(Box<StartFlags>),
    /// Run a development server without a configuration (like temporal server start-dev).
    #[command(arg_required_else_help = true, args_override_self = true)]
    Server {
        #[command(subcommand)]
        command: ServerCommand,
    },
    /// Run the time-skipping test server that SDK test environments start.
    ///
    /// Takes the arguments of Temporal's test server. The command's name may be omitted: perdure PORT.
    #[command(name = TEST_SERVER, arg_required_else_help = true, args_override_self = true, after_help = TEST_SERVER_EXAMPLES)]
    TestServer(TestServerFlags),
    /// Create, migrate, check and back up databases.
    #[command(arg_required_else_help = true)]
    Db {
        #[command(subcommand)]
        command: DbCommand,
    },
    /// Manage the visibility store.
    #[command(arg_required_else_help = true)]
    Visibility {
        #[command(subcommand)]
        command: VisibilityCommand,
    },
    /// Show the state of a running cluster, node, shard, task queue or namespace.
    #[command(arg_required_else_help = true)]
    Describe(DescribeFlags),
    /// Call, describe, list and delete durable actors.
    #[command(arg_required_else_help = true, after_help = actor::EXAMPLES)]
    Actor(ActorOptions),
    /// Check configuration files and list dynamic settings.
    #[command(arg_required_else_help = true, args_override_self = true)]
    Config {
        #[command(subcommand)]
        command: ConfigCommand,
    },
    /// Create and check TLS certificates.
    #[command(arg_required_else_help = true)]
    Tls {
        #[command(subcommand)]
        command: TlsCommand,
    },
    /// Debug authorization decisions.
    #[command(arg_required_else_help = true)]
    Auth {
        #[command(subcommand)]
        command: AuthCommand,
    },
    /// Simulate a cluster under faults and check its invariants.
    #[command(args_override_self = true, after_help = simulate::EXAMPLES)]
    Simulate(SimulateOptions),
    /// Run a real cluster under load and faults and check its invariants.
    ///
    /// Creates a temporary cluster, unless you name one of your own.
    #[command(args_override_self = true, after_help = chaos::EXAMPLES)]
    Chaos(Box<ChaosOptions>),
    /// Print a shell completion script.
    #[command(after_help = COMPLETION_HELP)]
    Completion {
        /// The shell.
        shell: Shell,
    },
    /// Print the version.
    Version,
}

#[derive(Subcommand)]
enum ServerCommand {
    /// Run a development server: a single node without security, in memory or on a SQLite file.
    ///
    /// Takes the flags of `temporal server start-dev`. For production, use `perdure start`.
    #[command(args_override_self = true, after_help = format!("{START_DEV_EXAMPLES}\n\n{EXIT_CODES}"))]
    StartDev(Box<StartDevFlags>),
}

/// The command line of Temporal's test server.
#[derive(Args)]
struct TestServerFlags {
    /// Port of the gRPC service; 0 picks a free one.
    port: u16,
    /// Start with time skipping unlocked.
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

/// Flags that every command accepts, as in the `temporal` CLI. [`command`] lists them where they have an effect.
#[derive(Args)]
#[command(next_help_heading = "Logging")]
struct GlobalFlags {
    /// Minimum level: debug, info, warn, error or never. [default: warn; start: log.level; simulate, chaos: never]
    #[arg(
        long,
        global = true,
        hide = true,
        value_enum,
        value_name = "LEVEL",
        ignore_case = true,
        hide_possible_values = true
    )]
    log_level: Option<LogLevel>,
    /// Format: text, json or pretty. [default: text; start: log.format]
    #[arg(
        long,
        global = true,
        hide = true,
        value_enum,
        value_name = "FORMAT",
        ignore_case = true,
        hide_possible_values = true
    )]
    log_format: Option<LogFormat>,
    #[command(flatten)]
    client: ClientFlags,
}

impl GlobalFlags {
    /// Log options of a server that has no static configuration.
    fn server_log(&self) -> LogOptions {
        LogOptions {
            level: self.log_level.unwrap_or(LogLevel::Warn),
            format: self.log_format.unwrap_or(LogFormat::Text),
        }
    }

    /// Log options of a command that logs only with `--log-level`.
    fn asked_log(&self) -> Option<LogOptions> {
        let format = self.log_format.unwrap_or(LogFormat::Text);
        self.log_level.map(|level| LogOptions { level, format })
    }
}

/// The global client flags of the `temporal` CLI. They are accepted because wrappers around that CLI pass them.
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
    /// Output format: text or json. [default: text]
    #[arg(long, short, global = true, hide = true, value_name = "FORMAT", help_heading = "Output")]
    output: Option<String>,
    #[arg(long, global = true, hide = true)]
    time_format: Option<String>,
}

#[derive(Args)]
struct StartDevFlags {
    /// SQLite file for all state, created if missing. Without it, state is lost when the server stops.
    #[arg(long, short = 'f', value_name = "FILE")]
    db_filename: Option<PathBuf>,
    /// Port of the gRPC service; 0 picks a free one.
    #[arg(long, short, default_value_t = DEFAULT_PORT)]
    port: u16,
    /// Port of the HTTP API. [default: a free port]
    #[arg(long, value_name = "PORT", default_value_t = 0, hide_default_value = true)]
    http_port: u16,
    /// IP address of the gRPC service, the HTTP API and metrics.
    #[arg(long, value_name = "IP", default_value = "localhost", value_parser = ip)]
    ip: IpAddr,
    /// Namespace to create at startup; repeatable. "default" is always created.
    #[arg(long, short, value_name = "NAME")]
    namespace: Vec<String>,
    /// Search attribute to register; repeatable. Types: Text, Keyword, Int, Double, Bool, Datetime, KeywordList.
    #[arg(long, value_name = "KEY=TYPE")]
    search_attribute: Vec<String>,
    /// Port of the Prometheus endpoint /metrics. [default: a free port]
    #[arg(long, value_name = "PORT", default_value_t = 0, hide_default_value = true)]
    metrics_port: u16,
    /// Dynamic config value, in JSON; repeatable. Strings need their own quotes:
    /// 'history.longPollExpirationInterval="10s"'.
    #[arg(long, value_name = "KEY=VALUE")]
    dynamic_config_value: Vec<String>,
    /// Dynamic config file in Temporal's format, reloaded when it changes.
    #[arg(long, value_name = "FILE")]
    dynamic_config_file: Option<PathBuf>,
    /// SQLite pragma; repeatable.
    #[arg(long, value_name = "NAME=VALUE")]
    sqlite_pragma: Vec<String>,
    /// Skip idle time, for tests. Clients can lock time skipping through temporal.api.testservice. Cannot be used with
    /// --db-filename.
    #[arg(long)]
    time_skipping: bool,
    /// Print the effective configuration to stderr.
    #[arg(long, action = ArgAction::Set, num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value_t = false, hide_default_value = true, hide_possible_values = true, value_name = "BOOL")]
    log_config: bool,
    /// Port of the web console; 0 picks a free one. [default: --port + 1000]
    #[arg(long, value_name = "PORT")]
    ui_port: Option<u16>,
    /// IP address of the console. [default: --ip]
    #[arg(long, value_name = "IP", value_parser = ip)]
    ui_ip: Option<IpAddr>,
    /// Default codec server of the console. Each browser can override it.
    #[arg(long, value_name = "URL")]
    ui_codec_endpoint: Option<String>,
    /// Disable the console.
    #[arg(long, action = ArgAction::Set, num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value_t = false, hide_default_value = true, hide_possible_values = true, value_name = "BOOL")]
    headless: bool,
    #[command(flatten)]
    unbuilt: IgnoredUiFlags,
}

/// Flags of Temporal's Web UI that do not apply to the console. They are accepted, and one log line lists them.
#[derive(Args)]
#[command(next_help_heading = "Accepted for compatibility, without effect")]
struct IgnoredUiFlags {
    /// Base path of the Web UI.
    #[arg(long, value_name = "PATH")]
    ui_public_path: Option<String>,
    /// Path of the Web UI's own assets.
    #[arg(long, value_name = "PATH")]
    ui_asset_path: Option<String>,
    /// Disable the Web UI's news feed.
    #[arg(long, action = ArgAction::Set, num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value_t = false, hide_default_value = true, hide_possible_values = true, value_name = "BOOL")]
    ui_disable_news_fetch: bool,
}

impl StartDevFlags {
    fn ports(&self) -> DevPorts {
        // Fall back to a free port if the sum overflows.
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
                "--time-skipping cannot be used with --db-filename: stored times would be in the future at the next start"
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

impl LeadingFlags {
    fn given(&self) -> Vec<&'static str> {
        given(&[
            ("--root", self.root.is_some()),
            ("--config", self.config.is_some()),
            ("--zone", self.zone.is_some()),
            ("--allow-no-auth", self.allow_no_auth),
        ])
    }
}

impl From<LeadingFlags> for ConfigFlags {
    fn from(flags: LeadingFlags) -> Self {
        let LeadingFlags { root, config, zone, allow_no_auth: _ } = flags;
        Self { root, config, zone, ..Self::default() }
    }
}

impl IgnoredUiFlags {
    fn given(&self) -> Vec<&'static str> {
        given(&[
            ("--ui-public-path", self.ui_public_path.is_some()),
            ("--ui-asset-path", self.ui_asset_path.is_some()),
            ("--ui-disable-news-fetch", self.ui_disable_news_fetch),
        ])
    }
}

impl ClientFlags {
    /// True if `--output` asks for JSON.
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

/// The default namespace followed by the given ones, without duplicates.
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

/// Parses a pragma. It is interpolated into SQL, so only a plain name and a plain value are accepted.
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

/// Parses search attributes, sorted by name. If a name is repeated, the last type wins.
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

/// The completion script for `shell`.
fn completion(shell: Shell) -> String {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command(), "perdure", &mut script);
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
    format!("{} (see --help)", paragraphs.join("; "))
}

#[cfg(test)]
#[path = "cli_tests.rs"]
mod tests;
