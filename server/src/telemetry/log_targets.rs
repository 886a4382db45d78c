//! Lets `log.level` name modules by their paths in `tidemark_node` or in earlier builds, although a log line names the
//! module that has the code.

/// A path in `tidemark_node` and the target of its log lines. A module stands before its submodules.
const TARGETS: &[(&str, &str)] = &[
    ("tidemark_node", "tidemark_server"),
    ("tidemark_node::cli", "tidemark_cli"),
    ("tidemark_node::cli::processes", "tidemark_local_cluster"),
    ("tidemark_node::api::outcome", "tidemark_server::convert::errors"),
    ("tidemark_node::api::subscribe", "tidemark_server::subscriptions"),
    ("tidemark_node::api::subscribe::exclusive", "tidemark_server::subscriptions::exclusive_name"),
    ("tidemark_node::api::subscribe::quorum", "tidemark_server::subscriptions::connectivity"),
    ("tidemark_node::catalog::bootstrap", "tidemark_server::leader_tasks::catalog_bootstrap"),
    ("tidemark_node::groups", "tidemark_server::consumer_groups"),
    ("tidemark_node::groups::dispatcher::looking", "tidemark_server::consumer_groups::dispatcher::fetching"),
    ("tidemark_node::leader", "tidemark_server::write_path"),
    ("tidemark_node::leader::checker", "tidemark_server::write_path::history_check"),
    ("tidemark_node::leader::clock::guard", "tidemark_server::write_path::clock::monitor"),
    ("tidemark_node::leader::conditional", "tidemark_server::leader_tasks::conditional_events"),
    ("tidemark_node::leader::features", "tidemark_server::leader_tasks::feature_level"),
    ("tidemark_node::leader::forwarder", "tidemark_server::write_path::forwarding::client"),
    ("tidemark_node::leader::janitor", "tidemark_server::leader_tasks::janitor"),
    (
        "tidemark_node::leader::sequencer::run::landing",
        "tidemark_server::write_path::sequencer::run::completion",
    ),
    ("tidemark_node::node::certificates", "tidemark_server::node::certificate_files"),
    ("tidemark_node::telemetry::metrics", "tidemark_server::metrics"),
];

/// The modules that log and have moved within `tidemark_server::node`, with their targets.
const MOVED: &[(&str, &str)] = &[
    ("tidemark_server::node::addresses", "tidemark_server::node::ports::addresses"),
    ("tidemark_server::node::certificate_files", "tidemark_server::node::ports::certificate_files"),
    ("tidemark_server::node::descriptors", "tidemark_server::node::resources::descriptors"),
    ("tidemark_server::node::join", "tidemark_server::node::membership::join"),
    ("tidemark_server::node::listeners", "tidemark_server::node::ports::listeners"),
    ("tidemark_server::node::rejoin", "tidemark_server::node::membership::rejoin"),
    ("tidemark_server::node::security", "tidemark_server::node::ports::security"),
];

/// `filter` with a directive for each target that one of its directives means.
pub(super) fn expand(filter: &str) -> String {
    with_aliases(&with_aliases(filter, "tidemark_node", TARGETS), "tidemark_server::node::", MOVED)
}

fn with_aliases(filter: &str, root: &str, targets: &[(&str, &str)]) -> String {
    let mut aliases: Vec<_> = filter
        .split(',')
        .map(str::trim)
        .filter(|directive| directive.starts_with(root))
        .map(|directive| directive.split_at(directive.find(['=', '[']).unwrap_or(directive.len())))
        .collect();
    // Of two directives for one target the later one holds, so the more specific goes last.
    aliases.sort_by_key(|(path, _)| path.len());
    let mut directives = Vec::new();
    for (path, rest) in aliases {
        let mut parents = targets.iter().rev();
        directives.extend(
            parents
                .find_map(|(parent, target)| Some(format!("{target}{}{rest}", path.strip_prefix(parent)?))),
        );
        let children = targets.iter().filter(|(child, _)| child.starts_with(path));
        directives.extend(children.map(|(_, target)| format!("{target}{rest}")));
    }
    directives.push(filter.to_owned());
    directives.join(",")
}

#[cfg(test)]
mod tests {
    use tracing::Level;
    use tracing_subscriber::filter::Targets;

    use super::*;

    #[test]
    fn a_filter_reaches_the_modules_that_it_names_through_the_program() {
        let targets = [
            "tidemark_cli::server",
            "tidemark_server::relay::events",
            "tidemark_server::write_path::sequencer",
            "tidemark_server::leader_tasks::janitor",
            "tidemark_raft::log",
        ];
        for (filter, expected) in [
            ("info,tidemark_node=debug", [true, true, true, true, false]),
            ("tidemark_node::relay", [false, true, false, false, false]),
            ("tidemark_node::leader=debug,tidemark_node=warn", [false, false, true, true, false]),
            ("debug,tidemark_node::leader::sequencer=off", [true, true, false, true, true]),
            ("info,tidemark_raft=debug", [false, false, false, false, true]),
        ] {
            let parsed: Targets = expand(filter).parse().unwrap();
            assert_eq!(
                targets.map(|target| parsed.would_enable(target, &Level::DEBUG)),
                expected,
                "{filter}"
            );
        }
    }

    #[test]
    fn a_filter_reaches_a_module_that_has_moved() {
        let targets =
            ["tidemark_server::node::membership::join", "tidemark_server::node::ports::certificate_files"];
        for (filter, expected) in [
            ("tidemark_server::node::join=debug", [true, false]),
            ("tidemark_node::node::join=debug", [true, false]),
            ("debug,tidemark_node::node::certificates=off", [true, false]),
            ("tidemark_server::node=debug,tidemark_server::node::join=warn", [false, true]),
        ] {
            let parsed: Targets = expand(filter).parse().unwrap();
            assert_eq!(
                targets.map(|target| parsed.would_enable(target, &Level::DEBUG)),
                expected,
                "{filter}"
            );
        }
    }
}
