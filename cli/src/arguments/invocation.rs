//! What was typed for the command that runs, and which of those flags it has no use for.

use clap::{ArgMatches, Command, FromArgMatches, parser::ValueSource};

use crate::{
    access::{CONNECTION_HEADING, Connection},
    arguments::consistency::Consistency,
    server::KEYS_HEADING,
};

/// The innermost subcommand of a command line.
pub struct Invocation {
    /// Such as `cluster force-new`.
    pub path: String,
    /// The flags on the command line, also those of outer commands. Variables and defaults do not count.
    typed: Vec<Flag>,
    matches: ArgMatches,
    has_connection: bool,
}

#[derive(PartialEq)]
struct Flag {
    /// With its dashes; the id of an argument without a flag.
    name: String,
    heading: Option<String>,
}

impl Invocation {
    /// `command` must be built.
    pub fn new(mut command: &Command, mut matches: &ArgMatches) -> Self {
        let (mut path, mut typed) = (Vec::new(), Vec::new());
        while let Some((name, inner)) = matches.subcommand() {
            (command, matches) = (command.find_subcommand(name).expect("it has matched"), inner);
            path.push(name);
            for arg in command.get_arguments() {
                let name =
                    arg.get_long().map_or_else(|| arg.get_id().to_string(), |long| format!("--{long}"));
                let flag = Flag { name, heading: arg.get_help_heading().map(str::to_owned) };
                if matches.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine)
                    && !typed.contains(&flag)
                {
                    typed.push(flag);
                }
            }
        }
        let has_connection =
            command.get_arguments().any(|arg| arg.get_help_heading() == Some(CONNECTION_HEADING));
        Self { path: path.join(" "), typed, matches: matches.clone(), has_connection }
    }

    pub fn boundary(&self) -> Option<&str> {
        self.value("boundary")
    }

    /// Whether it has `--consistency local`.
    pub fn reads_locally(&self) -> bool {
        self.value("consistency").is_some_and(|level| level.parse() == Ok(Consistency::Local))
    }

    pub fn connection(&self) -> Option<Connection> {
        self.has_connection.then(|| Connection::from_arg_matches(&self.matches).ok())?
    }

    /// A variable alone does not send a benchmark to a cluster: its events would stay there.
    pub fn benches_running_cluster(&self) -> bool {
        if self.has("--nodes") {
            self.matches.get_one("nodes") == Some(&0_u64)
        } else {
            self.has("--url") || self.has("--profile")
        }
    }

    /// One for each flag that has no effect beside the others. Refusing it would break scripts.
    pub fn warnings(&self) -> Vec<String> {
        let unused = self.unused();
        let warning = |flag: &Flag| {
            let covers = |name: &&str| *name == flag.name || Some(*name) == flag.heading.as_deref();
            let (.., why) = unused.iter().find(|(applies, names, _)| *applies && names.iter().any(covers))?;
            Some(format!("{} is ignored: {why}", flag.name))
        };
        self.typed.iter().filter_map(warning).collect()
    }

    /// When, which flags or headings, and why.
    #[rustfmt::skip]
    fn unused(&self) -> Vec<(bool, &'static [&'static str], &'static str)> {
        let begins = |id, start| self.value(id).is_some_and(|value| value.starts_with(start));
        match &*self.path {
            "archive key" | "archive verify" | "archive promote" => vec![(true, &[CONNECTION_HEADING], "this command needs no cluster")],
            "archive status" => vec![(self.has("--config") || self.has("--archive-url"), &[CONNECTION_HEADING], "the archive is read directly")],
            "bench" => vec![
                (true, &["--timeout"], "a benchmark has the timeout of the client libraries"),
                (self.benches_running_cluster(), &["--engine", "--secure"], "it is for nodes that the benchmark starts"),
                (!self.benches_running_cluster(), &[CONNECTION_HEADING], "the benchmark starts its own nodes without --nodes 0"),
                (begins("work", "read"), &["--batch", "--ttl", "--fields"], "this workload only reads"),
                (!begins("work", "read"), &["--busy-accounts"], "it is for the workloads that only read"),
            ],
            "cert renew" | "cert rotate" => vec![
                (true, &["--client", "nodes"], "it is for new certificates"),
                (self.has("--finish"), &["--days"], "--finish creates no certificate"),
            ],
            "cluster force-new" => vec![(true, &[CONNECTION_HEADING], "this command works on the files in --data-dir")],
            "completions" => vec![(true, &["--json"], "the output is a shell script")],
            "erase" => vec![
                (self.has("--backup"), &[CONNECTION_HEADING, "--patience"], "--backup cleans a file, and no cluster"),
                (!self.has("--yes"), &["--record"], "a dry run is not recorded"),
            ],
            "import-orisun" => vec![(!begins("from", "https://"), &["--from-ca"], "--from does not begin with https://")],
            "login" => vec![(true, &["--token-file"], "a login uses the password")],
            "read" => vec![(self.has("--json") && begins("format", "table"), &["--format"], "--json prints JSON")],
            "restore" => vec![
                (self.has("--boundary"), &[KEYS_HEADING, "--config"], "--boundary restores into a running cluster"),
                (!self.has("--boundary"), &[CONNECTION_HEADING], "without --boundary, the backup goes into a data directory"),
            ],
            _ => Vec::new(),
        }
    }

    fn has(&self, name: &str) -> bool {
        self.typed.iter().any(|flag| flag.name == name)
    }

    fn value(&self, id: &str) -> Option<&str> {
        self.matches.try_get_raw(id).ok()??.next()?.to_str()
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn exactly_the_flags_without_an_effect_are_named() {
        for (line, ignored) in [
            ("bench --url a:1 --ca c --batch 2", ""),
            ("bench --engine sqlite --secure", ""),
            ("bench --nodes 1 --url a:1 --token-file t", "--url --token-file"),
            ("bench --profile p --timeout 1 --engine sqlite --secure", "--timeout --engine --secure"),
            ("bench --nodes 0 --ca c --work read --ttl 1h", "--ttl"),
            ("cert --client a renew --days 3", "--client"),
            ("cert rotate --finish --days 3", "--days"),
            ("cluster --url a:1 force-new --data-dir d", "--url"),
            ("cluster --url a:1 status", ""),
            ("--json completions bash", "--json"),
            ("erase --replay r --backup b --to t --url a:1", "--url"),
            ("erase shop a=1 --fields b --record r --url a:1", "--record"),
            ("erase shop a=1 --fields b --record r --yes", ""),
            #[cfg(feature = "orisun")]
            ("import-orisun --from a:1 --from-ca c --password-file p", "--from-ca"),
            ("login a --token-file t", "--token-file"),
            ("read shop --format table --json", "--format"),
            ("read shop --format ndjson --json", ""),
            ("restore f --url a:1 --data-dir d", "--url"),
            ("restore f --url a:1 --data-dir d --boundary b", "--data-dir"),
        ] {
            let words = std::iter::once("tidemark").chain(line.split(' ')).map(Into::into).collect();
            let warnings = crate::parse(crate::root(), words).unwrap().1.warnings();
            let named: Vec<_> = warnings.iter().map(|warning| warning.split(' ').next().unwrap()).collect();
            assert_eq!(named.join(" "), ignored, "{line}");
        }
    }
}
