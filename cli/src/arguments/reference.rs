//! Keeps `docs/reference/commands.md` equal to the help of the commands.

use clap::{Arg, Args, Command};
use itertools::Itertools;

use crate::{access::Connection, server::KEYS_HEADING};

const INTRODUCTION: &str = "# Commands

<!-- `make fix` writes this page from the help of the commands. -->

This page lists every command of `tidemark`, and [The command line](command-line.md) explains their conventions. Every command takes `--json`.
Those that read a node's configuration also take each [setting](configuration.md) as a flag. Those that reach a cluster take these options:

";

/// Every command has the first two, and only a build with seeded faults has the others.
const LEFT_OUT: [&str; 4] = ["help", "json", "clock-offset-ms", "fault"];

/// Escapes what Markdown would interpret outside of code spans.
fn escaped(text: &str) -> String {
    let escape =
        |part: &str| part.replace('\\', r"\\").replace('<', "&lt;").replace('*', r"\*").replace('[', r"\[");
    text.split('`')
        .enumerate()
        .map(|(at, part)| if at % 2 == 0 { escape(part) } else { part.to_owned() })
        .join("`")
}

fn item(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help()).map(ToString::to_string).unwrap_or_default();
    let help = escaped(&help.split_whitespace().join(" "));
    let short = arg.get_short().map(|short| format!("`-{short}`, ")).unwrap_or_default();
    let mut text = format!("* {short}`{arg}`: {}.", help.trim_end_matches('.'));
    // The engines depend on the features of the build.
    if arg.get_action().takes_values() && arg.get_id() != "engine" {
        if let [default] = arg.get_default_values()
            && !default.is_empty()
        {
            text += &format!(" The default is `{}`.", default.display());
        }
        for value in arg.get_possible_values().iter().filter(|value| !value.is_hide_set()) {
            let help = value.get_help().map(|help| format!(": {}", escaped(&help.to_string())));
            text += &format!("\n    * `{}`{}", value.get_name(), help.unwrap_or_default());
        }
    }
    text + "\n"
}

fn write_commands(page: &mut String, parent: &Command, path: &str, shared: &[String]) {
    for command in parent.get_subcommands().filter(|own| !own.is_hide_set() && own.get_name() != "help") {
        let name = format!("{path}{}", command.get_name());
        *page += &format!("\n{} {name}\n", if path.is_empty() { "##" } else { "###" });
        let after = command.get_after_long_help().or(command.get_after_help());
        let about = command.get_long_about().or(command.get_about()).into_iter().chain(after).join("\n\n");
        for part in about.split("\n\n") {
            let is_laid_out = part.starts_with(' ') || part.contains("\n ");
            *page += &if is_laid_out {
                format!("\n```text\n{part}\n```\n")
            } else {
                format!("\n{}\n", escaped(part))
            };
        }
        let is_own = |arg: &&Arg| {
            !(arg.is_hide_set()
                || arg.get_help_heading() == Some(KEYS_HEADING)
                || LEFT_OUT.contains(&arg.get_long().unwrap_or_default()))
        };
        let items =
            command.get_arguments().filter(is_own).map(item).filter(|item| !shared.contains(item)).join("");
        if !items.is_empty() {
            *page += &format!("\n{items}");
        }
        write_commands(page, command, &format!("{name} "), shared);
    }
}

#[test]
fn the_reference_of_the_commands_is_up_to_date() {
    let mut connection = Connection::augment_args(Command::new("any")).disable_help_flag(true);
    connection.build();
    let shared = Vec::from_iter(connection.get_arguments().filter(|arg| !arg.is_hide_set()).map(item));
    let mut page = INTRODUCTION.to_owned() + &shared.concat();
    write_commands(&mut page, &crate::root(), "", &shared);
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/commands.md");
    if std::env::var_os("WRITE_COMMANDS").is_some() {
        std::fs::write(path, &page).unwrap();
    }
    assert!(std::fs::read_to_string(path).unwrap() == page, "{path} is out of date: run make fix");
}
