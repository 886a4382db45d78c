//! The command line as people type it: the boundary with or without its flag, and the words of other tools.

use std::ffi::OsString;

use clap::{
    Arg, Command,
    error::{ContextKind, ContextValue, ErrorKind},
};

/// Words of other tools, and the commands that do that here. Those that exist at the place are suggested.
const HABITS: [(&[&str], &[&str]); 8] = [
    (&["ls", "list"], &["boundary list", "list", "status"]),
    (&["get", "cat", "query", "select"], &["read", "show"]),
    (&["pub", "publish", "write", "add", "insert"], &["put", "append", "create"]),
    (&["tail", "sub", "watch", "follow"], &["subscribe"]),
    (&["create", "new", "mk"], &["boundary create", "create"]),
    (&["rm", "del", "remove", "delete", "drop"], &["boundary delete", "delete", "drop", "cancel", "remove"]),
    (&["status", "info", "describe"], &["cluster status", "show", "get"]),
    (&["serve", "start", "run"], &["server"]),
];

/// Says in the help of each command that its boundary needs no flag.
pub fn describe_boundaries(command: Command) -> Command {
    let command = if takes_boundary_first(&command) {
        command.mut_args(|arg| {
            match arg.get_help().filter(|_| arg.get_id() == "boundary").map(ToString::to_string) {
                Some(help) => {
                    arg.help(format!("{help}. It may also be the first argument, without the flag"))
                }
                None => arg,
            }
        })
    } else {
        command
    };
    command.mut_subcommands(describe_boundaries)
}

/// The same arguments, with the boundary in the form that the command declares. `root` must be built.
pub fn with_declared_boundary(root: &Command, mut words: Vec<OsString>) -> Vec<OsString> {
    let (mut command, mut is_of_boundaries) = (root, false);
    let (mut first_positional, mut flag, mut index) = (None, None, 1);
    while let Some(word) = words.get(index).map(|word| word.to_string_lossy().into_owned()) {
        if word == "--" {
            break;
        } else if word == "--boundary" || word.starts_with("--boundary=") || word.starts_with("-b") {
            flag = Some((index, word));
        } else if word.starts_with('-') && word != "-" {
            let is_named = |arg: &&Arg| {
                arg.get_long_and_visible_aliases()
                    .into_iter()
                    .flatten()
                    .any(|long| word == format!("--{long}"))
                    || arg.get_short().is_some_and(|short| word == format!("-{short}"))
            };
            index += usize::from(
                command.get_arguments().find(is_named).is_some_and(|arg| arg.get_action().takes_values()),
            );
        } else if let Some(subcommand) = command.find_subcommand(&word) {
            is_of_boundaries = command.get_name() == "boundary";
            command = subcommand;
        } else {
            first_positional = first_positional.or(Some(index));
        }
        index += 1;
    }
    // A file or a query in that place means that the boundary is missing.
    let is_name =
        |index: &usize| words[*index] != "-" && !words[*index].to_string_lossy().contains(['.', '/', '=']);
    match (flag, first_positional.filter(is_name)) {
        (None, Some(index)) if takes_boundary_first(command) => words.insert(index, "--boundary".into()),
        (Some((index, word)), _) if is_of_boundaries && command.get_positionals().next().is_some() => {
            match word.trim_start_matches("--boundary").trim_start_matches("-b").trim_start_matches('=') {
                "" => drop(words.remove(index)),
                name => words[index] = name.into(),
            }
        }
        _ => {}
    }
    words
}

/// The first argument of `restore` is its file, which it has with or without a boundary.
fn takes_boundary_first(command: &Command) -> bool {
    command.get_name() != "restore" && command.get_arguments().any(|arg| arg.get_id() == "boundary")
}

/// Suggests commands by their meaning, where clap knows only their spelling.
pub fn suggest(root: &Command, words: &[OsString], mut error: clap::Error) -> clap::Error {
    let (ErrorKind::InvalidSubcommand, Some(ContextValue::String(typed))) =
        (error.kind(), error.get(ContextKind::InvalidSubcommand))
    else {
        return error;
    };
    let parent =
        words.iter().skip(1).fold(root, |command, word| command.find_subcommand(word).unwrap_or(command));
    let find = |path: &str| {
        path.split(' ')
            .try_fold(parent, |command, name| command.get_subcommands().find(|it| it.get_name() == name))
    };
    let meant =
        HABITS.iter().filter(|(habits, _)| habits.contains(&typed.as_str())).flat_map(|(_, meant)| *meant);
    let (paths, commands): (Vec<String>, Vec<&Command>) =
        meant.filter_map(|path| Some(((*path).to_owned(), find(path)?))).unzip();
    if let Some(likeliest) = commands.first() {
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(paths));
        // Its arguments differ from those of the other tool, too.
        error.insert(ContextKind::Usage, ContextValue::StyledStr(Command::clone(likeliest).render_usage()));
    }
    error
}

/// The command line of this process, as a shell takes it, with `--key` if there is a `key`.
pub fn with_key(key: Option<&String>) -> String {
    let mut words: Vec<String> =
        std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
    let end = words.iter().position(|word| word == "--").unwrap_or(words.len());
    words.splice(end..end, key.into_iter().flat_map(|key| ["--key".to_owned(), key.clone()]));
    // Arguments of a process have no NUL, the only character that cannot be quoted.
    shlex::try_join(words.iter().map(String::as_str)).unwrap_or_default()
}
