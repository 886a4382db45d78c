//! What commands print: lines, JSON, tables, colours and progress bars.
//!
//! Results go to standard output, everything else to standard error. Colours and bars appear on terminals only.

mod table;

use std::{
    io::{self, IsTerminal, Write},
    sync::LazyLock,
};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use rustix::{
    process::getpgrp,
    termios::{tcgetpgrp, tcgetwinsize},
};
use serde::Serialize;
pub use tidemark_proto::text::event_lines;
pub use tidemark_proto::text::figures::{bytes, counted, duration_ms, grouped};
use tidemark_proto::text::invisible;

pub use self::table::Table;
use crate::exit::CliError;

/// Whether results are for people or for programs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Text, with colours on a terminal.
    Human,
    /// JSON, one document or one object per line.
    Json,
}

/// A colour with a meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    /// As it should be.
    Good,
    /// Worth a look.
    Warning,
    /// Wrong.
    Bad,
    /// A heading.
    Strong,
}

/// Standard output in one form.
#[derive(Clone, Copy, Debug)]
pub struct Output {
    form: Form,
    colours: bool,
}

impl Output {
    /// Colours only where a person sees them; `NO_COLOR` (no-color.org) switches them off.
    pub fn new(form: Form) -> Self {
        let colours = form == Form::Human
            && io::stdout().is_terminal()
            && std::env::var_os("NO_COLOR").is_none_or(|v| v.is_empty());
        Self { form, colours }
    }

    /// The form that was asked for.
    pub fn form(&self) -> Form {
        self.form
    }

    /// The columns of the terminal, if standard output is one.
    pub fn width(&self) -> Option<usize> {
        tcgetwinsize(io::stdout()).ok().map(|size| size.ws_col.into()).filter(|columns| *columns > 0)
    }

    /// Text for people, of one line or several. What could command a terminal is escaped, also in a pipe, which may end in one.
    pub fn line(&self, text: impl AsRef<str>) -> Result<(), CliError> {
        write_line(&invisible::for_terminal(text.as_ref()))
    }

    /// One line for people, in a colour where colours are on.
    pub fn line_in(&self, tone: Tone, text: &str) -> Result<(), CliError> {
        write_line(&self.paint(tone, &printable(text)))
    }

    /// One record for programs. A pipe gets it byte for byte.
    pub fn record(&self, text: impl AsRef<str>) -> Result<(), CliError> {
        static IS_TERMINAL: LazyLock<bool> = LazyLock::new(|| io::stdout().is_terminal());
        if *IS_TERMINAL { self.line(text) } else { write_line(text.as_ref()) }
    }

    /// One JSON document on one line.
    pub fn json(&self, value: &impl Serialize) -> Result<(), CliError> {
        let text = serde_json::to_string(value).map_err(|error| CliError::Output(error.into()))?;
        self.record(text)
    }

    /// Prints a result that is one document, or one line for people.
    pub fn result(&self, json: &impl Serialize, text: impl AsRef<str>) -> Result<(), CliError> {
        if self.form == Form::Json { self.json(json) } else { self.line(text) }
    }

    fn paint(&self, tone: Tone, text: &str) -> String {
        if !self.colours {
            return text.to_owned();
        }
        let code = match tone {
            Tone::Good => "32",
            Tone::Warning => "33",
            Tone::Bad => "31",
            Tone::Strong => "1",
        };
        format!("\x1b[{code}m{text}\x1b[0m")
    }
}

fn write_line(text: &str) -> Result<(), CliError> {
    writeln!(io::stdout().lock(), "{text}").map_err(CliError::Output)
}

/// Says on standard error what is no result: that there is none, that there is more, or what was left out.
pub fn note(text: impl AsRef<str>) {
    // A closed standard error changes no result.
    let _ = writeln!(io::stderr().lock(), "tidemark: {}", printable(text.as_ref()));
}

/// The warnings of a response as JSON, each with the name of its code.
pub fn coded_warnings(warnings: &[tidemark_proto::v1::Warning]) -> serde_json::Value {
    let each = warnings.iter().map(|warning| {
        let code = warning.code().as_str_name();
        serde_json::json!({"code": code, "subject": warning.subject, "message": warning.message})
    });
    each.collect()
}

/// A [`note`] of something that is probably a mistake.
pub fn warn(text: impl AsRef<str>) {
    note(format!("warning: {}", text.as_ref()));
}

/// With control characters as escapes, so that stored text cannot command a terminal.
pub fn printable(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        if character.is_control() || invisible::affects_neighbours(character) {
            shown.extend(character.escape_default());
        } else {
            shown.push(character);
        }
    }
    shown
}

/// Standard error, if it is a terminal and this process has it: a job in the background would draw over the prompt.
fn bar_target() -> ProgressDrawTarget {
    let is_in_foreground = tcgetpgrp(io::stderr()).is_ok_and(|group| group == getpgrp());
    if is_in_foreground { ProgressDrawTarget::stderr() } else { ProgressDrawTarget::hidden() }
}

/// Prints the client's warnings, and the progress of long work on this machine, to standard error.
pub fn show_log() {
    // Fails only in a program that logs by itself.
    let _ = tracing_subscriber::fmt()
        .with_env_filter(
            "tidemark_client::topology=warn,tidemark_client::tls=warn,tidemark_raft::progress=info,tidemark_raft::archive::plan=warn",
        )
        .with_writer(io::stderr)
        .with_ansi(false)
        .with_target(false)
        .without_time()
        .try_init();
}

/// Says what is being waited for. Drawn on standard error, and only when that is a terminal.
pub fn waiting(what: &'static str) -> ProgressBar {
    let bar = ProgressBar::with_draw_target(None, bar_target()).with_message(what);
    bar.enable_steady_tick(std::time::Duration::from_millis(200));
    bar
}

/// Shows the long operations of the members in a [`waiting`] bar, or `otherwise` if there are none.
pub fn show_operations(
    bar: &ProgressBar,
    cluster: &tidemark_proto::v1::GetClusterInfoResponse,
    otherwise: &str,
) {
    let running = tidemark_proto::text::operations::of_cluster(cluster);
    bar.set_message(if running.is_empty() { otherwise.to_owned() } else { printable(&running.join("; ")) });
}

/// A bar over a known number of things, or a counter when the number is unknown. Drawn on standard error, and only
/// when that is a terminal.
pub fn progress(total: Option<u64>, what: &'static str) -> ProgressBar {
    let bar = ProgressBar::with_draw_target(total, bar_target());
    let template = match total {
        Some(_) => "{msg} {wide_bar} {human_pos}/{human_len} {prefix} {per_sec} {eta}",
        None => "{msg} {human_pos} {prefix} {per_sec} {elapsed}",
    };
    let style = ProgressStyle::with_template(template).expect("the templates above are valid");
    bar.with_style(style).with_prefix(what)
}

/// What stands before a backlog that the node has not counted to its end.
pub fn up_to(backlog: u64, is_exact: bool) -> &'static str {
    if is_exact || backlog == 0 { "" } else { "up to " }
}

/// A cell of a table: a dash where there is nothing.
pub fn or_dash(text: String) -> String {
    if text.is_empty() { "-".to_owned() } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_coloured_unless_a_terminal_reads_it() {
        let plain = Output { form: Form::Human, colours: false };
        assert_eq!(plain.paint(Tone::Bad, "x"), "x");
        let coloured = Output { form: Form::Human, colours: true };
        assert_eq!(coloured.paint(Tone::Bad, "x"), "\x1b[31mx\x1b[0m");
    }
}
