//! What a development server prints at startup: the banner and the effective configuration.

use std::{fmt::Write, net::SocketAddr};

use perdure_config::Settings;

use crate::{StartDevOptions, TimeSkipping, VERSION, options::DEFAULT_PORT};

/// Namespaces listed in the banner. The rest are only counted.
const NAMESPACES_SHOWN: usize = 8;

/// The startup banner of a development server, for stdout. `frontend` and `metrics` are the bound addresses.
pub fn first_screen(options: &StartDevOptions, frontend: SocketAddr, metrics: SocketAddr) -> String {
    screen(options, None, Addresses { frontend, metrics, http: None, console: None })
}

/// A server's bound addresses.
pub(crate) struct Addresses {
    pub(crate) frontend: SocketAddr,
    pub(crate) metrics: SocketAddr,
    pub(crate) http: Option<SocketAddr>,
    pub(crate) console: Option<SocketAddr>,
}

/// Like [`first_screen`], for a server that may skip time or have a console.
pub(crate) fn screen(
    options: &StartDevOptions,
    time_skipping: Option<TimeSkipping>,
    Addresses { frontend, metrics, http, console }: Addresses,
) -> String {
    let server = friendly(frontend);
    if matches!(time_skipping, Some(TimeSkipping { any_namespace: true, .. })) {
        // One line only: SDKs start a server per test and show all its output.
        return format!("perdure {VERSION}: test server on {server}\n");
    }
    let shown = options.namespaces.len().min(NAMESPACES_SHOWN);
    let mut namespaces = options.namespaces[..shown].join(", ");
    if options.namespaces.len() > shown {
        // Writing to a String cannot fail.
        let _ = write!(namespaces, " and {} more", options.namespaces.len() - shown);
    }
    let database = match &options.database {
        Some(path) => path.display().to_string(),
        None if time_skipping.is_some() => "in memory (lost at stop)".to_owned(),
        None => "in memory (lost at stop; --db-filename FILE keeps it)".to_owned(),
    };
    let time = if time_skipping.is_some() { "Time:       skipped while nothing happens\n" } else { "" };
    let address = if frontend.port() == DEFAULT_PORT && frontend.ip().is_loopback() {
        String::new()
    } else {
        format!(" --address {server}")
    };
    let metrics = friendly(metrics);
    let page = |name: &str, address: Option<SocketAddr>| {
        address.map(|address| format!("{name:12}http://{}\n", friendly(address))).unwrap_or_default()
    };
    let (console, http) = (page("Console:", console), page("HTTP API:", http));
    format!(
        "perdure {VERSION}\n\n\
         Server:     {server}\n\
         {console}\
         Namespaces: {namespaces}\n\
         Database:   {database}\n\
         {time}\
         {http}\
         Metrics:    http://{metrics}/metrics\n\n\
         Next:       connect a Temporal SDK to {server}, or look around: temporal operator namespace list{address}\n\
         Stop:       Ctrl-C\n"
    )
}

/// The effective configuration, for `--log-config`.
pub fn configuration(options: &StartDevOptions, settings: &Settings) -> String {
    let StartDevOptions {
        frontend,
        namespaces,
        database,
        sqlite_pragmas,
        search_attributes,
        dynamic_config,
        metrics,
        log,
        print_config: _,
        without_effect: _,
    } = options;
    let pairs = |pairs: Vec<String>| if pairs.is_empty() { "none".to_owned() } else { pairs.join(", ") };
    let file = |path: &Option<std::path::PathBuf>, none: &str| {
        path.as_ref().map_or_else(|| none.to_owned(), |path| path.display().to_string())
    };
    format!(
        "# gRPC address: {frontend}\n\
         # metrics address: {metrics}\n\
         # namespaces: {}\n\
         # database: {}\n\
         # SQLite pragmas: {}\n\
         # search attributes: {}\n\
         # log: {:?}, {:?}\n\
         # dynamic config file: {}\n\
         # effective dynamic config:\n{settings}",
        namespaces.join(", "),
        file(database, "in memory"),
        pairs(sqlite_pragmas.iter().map(|(name, value)| format!("{name}={value}")).collect()),
        pairs(search_attributes.iter().map(|(name, kind)| format!("{name}={kind:?}")).collect()),
        log.level,
        log.format,
        file(&dynamic_config.file, "none"),
    )
}

/// The line for flags that were given and have no effect, if there are any.
pub fn without_effect(options: &StartDevOptions) -> Option<String> {
    let flags = &options.without_effect;
    (!flags.is_empty()).then(|| format!("these flags have no effect in this release: {}", flags.join(", ")))
}

/// An address as a person types it.
pub(crate) fn friendly(address: SocketAddr) -> String {
    if address.ip().is_loopback() || address.ip().is_unspecified() {
        format!("localhost:{}", address.port())
    } else {
        address.to_string()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_first_screen() {
        let options = StartDevOptions { namespaces: vec!["default".into(), "a".into()], ..Default::default() };
        let screen = first_screen(&options, options.frontend, "127.0.0.1:9090".parse().unwrap());
        let expected = format!(
            "\
perdure {VERSION}

Server:     localhost:7233
Namespaces: default, a
Database:   in memory (lost at stop; --db-filename FILE keeps it)
Metrics:    http://localhost:9090/metrics

Next:       connect a Temporal SDK to localhost:7233, or look around: temporal operator namespace list
Stop:       Ctrl-C
"
        );
        assert_eq!(screen, expected);
    }

    #[test]
    fn the_first_screen_of_another_server() {
        let options = StartDevOptions {
            namespaces: (0..100).map(|i| format!("n{i}")).collect(),
            database: Some("/data/p.db".into()),
            ..Default::default()
        };
        let screen = first_screen(&options, "10.0.0.1:7000".parse().unwrap(), "10.0.0.1:1".parse().unwrap());
        for expected in [
            "Server:     10.0.0.1:7000\n",
            "n6, n7 and 92 more\n",
            "Database:   /data/p.db\n",
            "temporal operator namespace list --address 10.0.0.1:7000\n",
        ] {
            assert!(screen.contains(expected), "{screen}");
        }
    }

    fn addresses(options: &StartDevOptions) -> Addresses {
        Addresses { frontend: options.frontend, metrics: options.metrics, http: None, console: None }
    }

    #[test]
    fn the_first_screen_of_servers_that_skip_time() {
        let screen = |any_namespace| {
            let time_skipping = Some(TimeSkipping { locked: false, any_namespace });
            let options = StartDevOptions::default();
            super::screen(&options, time_skipping, addresses(&options))
        };
        assert_eq!(screen(true), format!("perdure {VERSION}: test server on localhost:7233\n"));
        assert!(screen(false).contains("Time:       skipped while nothing happens\n"), "{}", screen(false));
    }

    #[test]
    fn the_first_screen_names_the_console() {
        let options = StartDevOptions::default();
        let console = Some("127.0.0.1:8233".parse().unwrap());
        let screen = super::screen(&options, None, Addresses { console, ..addresses(&options) });
        assert!(screen.contains("Server:     localhost:7233\nConsole:    http://localhost:8233\n"), "{screen}");
    }

    #[test]
    fn the_configuration_shows_everything() {
        let options =
            StartDevOptions { sqlite_pragmas: vec![("journal_mode".into(), "wal".into())], ..Default::default() };
        let text = configuration(&options, &Settings::default());
        for expected in
            ["127.0.0.1:7233", "in memory", "journal_mode=wal", "limit.maxIDLength:\n  - value: 1000 # default"]
        {
            assert!(text.contains(expected), "{text}");
        }
    }
}
