//! Links between network namespaces that can be slow, distant or lossy. The program `wire.c` carries their packets.

use std::{
    fs,
    io::{self, BufRead, BufReader, Write},
    net::Ipv4Addr,
    path::Path,
    process::{Child, ChildStdin, ChildStdout, Command, Stdio},
};

use crate::invariants::liveness::Link;

const SOURCE: &str = include_str!("wire.c");

/// The running program. It ends when this is dropped.
pub(crate) struct Wire {
    process: Child,
    commands: ChildStdin,
    answers: BufReader<ChildStdout>,
}

impl Wire {
    /// Compiles the program in `directory`, and starts it.
    pub(crate) fn start(directory: &Path) -> io::Result<Self> {
        let (source, program) = (directory.join("wire.c"), directory.join("wire"));
        fs::write(&source, SOURCE)?;
        let status = Command::new("cc").args(["-O2", "-o"]).args([&program, &source]).status()?;
        if !status.success() {
            return Err(io::Error::other(format!("cc: {status}")));
        }
        let mut process = Command::new(program).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let commands = process.stdin.take().expect("it is a pipe");
        let answers = BufReader::new(process.stdout.take().expect("it is a pipe"));
        Ok(Self { process, commands, answers })
    }

    /// Gives a host a perfect link to the others. The last byte of its address is its id.
    pub(crate) fn attach(&mut self, address: Ipv4Addr, namespace_file: &str) -> io::Result<()> {
        self.command(&format!("attach {address} {namespace_file}\n"))
    }

    /// Changes the link of a host. It silently drops packets above `packet_bytes_max`.
    pub(crate) fn set(&mut self, id: u64, link: Link, packet_bytes_max: Option<u16>) -> io::Result<()> {
        let rate = link.bytes_per_second.unwrap_or(0);
        let round_trip_ms = link.round_trip.as_millis();
        let packet_bytes_max = packet_bytes_max.unwrap_or(0);
        self.command(&format!("set {id} {rate} {round_trip_ms} {} {packet_bytes_max}\n", link.loss_percent))
    }

    fn command(&mut self, line: &str) -> io::Result<()> {
        self.commands.write_all(line.as_bytes())?;
        let mut answer = String::new();
        self.answers.read_line(&mut answer)?;
        if answer == "ok\n" { Ok(()) } else { Err(io::Error::other(format!("`{}` failed", line.trim()))) }
    }
}

impl Drop for Wire {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
