//! The list of commands in `tidemark --help`, by topic. clap has only one heading for all of them.

use clap::Command;

const TOPICS: [(&str, &[&str]); 7] = [
    ("Events", &["put", "append", "read", "count", "context", "schedule", "tracking", "erase", "erasure"]),
    ("Delivery", &["subscribe", "subscription", "consume", "group"]),
    ("Boundaries and indexes", &["boundary", "type", "index", "explain"]),
    ("Cluster", &["server", "cluster", "health", "connections", "lease"]),
    ("Backup and transfer", &["archive", "backup", "verify", "restore", "export", "import", "import-orisun"]),
    ("Security", &["access", "user", "role", "token", "cert", "audit", "login", "whoami", "profile"]),
    ("Tools", &["demo", "console", "bench", "doctor", "debug", "completions", "help"]),
];

/// `root` must be built. Commands that this build lacks are left out.
pub fn by_topic(root: Command) -> Command {
    let (heading, literal) = (root.get_styles().get_header(), root.get_styles().get_literal());
    let width = root.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or_default();
    let mut template = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    for (topic, names) in TOPICS {
        template += &format!("\n{heading}{topic}:{heading:#}\n");
        for command in names.iter().filter_map(|name| root.find_subcommand(name)) {
            let (name, about) = (command.get_name(), command.get_about().unwrap_or_default());
            template += &format!("  {literal}{name:width$}{literal:#}  {about}\n");
        }
    }
    template += &format!("\n{heading}Options:{heading:#}\n{{options}}{{after-help}}");
    root.help_template(template)
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_command_appears_once_on_a_line_of_at_most_100_characters() {
        let mut root = crate::root();
        let help = root.render_long_help().to_string();
        for command in root.get_subcommands() {
            let start = format!("  {} ", command.get_name());
            let lines: Vec<_> = help.lines().filter(|line| line.starts_with(&start)).collect();
            assert!(matches!(lines[..], [line] if line.len() <= 100), "{start}: {lines:?}");
        }
    }
}
