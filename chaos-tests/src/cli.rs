//! The `chaos` command line.
//!
//! The exit code is 0 only for a valid verdict: everything that was asked for was run, and nothing was violated.

use std::process::ExitCode;

use clap::{Parser, Subcommand};

use crate::{
    processes::{
        boundaries, catalog, clients, groups, kill_loop, power, racers, recovery, relay, run, schedules,
        subscriptions, syscalls, upgrade,
    },
    simulation,
};

/// Breaks Tidemark and checks what it promised.
#[derive(Parser, Debug)]
#[command(name = "chaos", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Simulates clusters, each in one thread, once per seed.
    Sim(simulation::sweep::Args),
    /// Simulates histories in which many features meet on the same events, once per seed.
    Histories(simulation::histories::Args),
    /// Disrupts lease holders in simulated time, and checks that a lease never has two holders.
    Leases(simulation::leases::Args),
    /// Kills real processes under load, one after another.
    KillLoop(kill_loop::Args),
    /// Cuts the power of all nodes at once, under load, many times: what was not synced is lost.
    Power(power::Args),
    /// Lets each system call of a server on its files fail once, and cuts the power afterwards.
    Syscalls(syscalls::Args),
    /// Runs workloads on real processes while something breaks, and judges what clients saw.
    Run(run::Args),
    /// Lets many clients decide on the same facts at once, on real processes: exactly one may win each time.
    Racers(racers::Args),
    /// Interrupts a node while it provisions or removes a boundary.
    Catalog(catalog::Args),
    /// Creates thousands of boundaries, and measures what they cost and what the removal of a large one holds up.
    Boundaries(boundaries::Args),
    /// Measures subscriptions, and kills the nodes that serve them.
    Subscriptions(subscriptions::Args),
    /// Measures how nodes join, take each other's place and come back, and what backups bring back.
    Recovery(recovery::Args),
    /// Interrupts relays to NATS, and NATS itself.
    Relay(relay::Args),
    /// Measures events that happen later or expire, and races their cancellation.
    Schedules(schedules::Args),
    /// Lets consumer groups settle events while everything fails, and measures them.
    Groups(groups::Args),
    /// Plays the scenarios that every client must pass, with the drivers of all languages.
    Clients(clients::Args),
    /// Replaces the program of a cluster under load, node by node, forward and back.
    Upgrade(upgrade::Args),
}

/// Parses the command line, runs the command, and gives the exit code.
pub fn main() -> ExitCode {
    match Cli::parse().command {
        Command::Sim(args) => simulation::sweep::main(&args),
        Command::Histories(args) => simulation::histories::main(&args),
        Command::Leases(args) => simulation::leases::main(args),
        Command::KillLoop(args) => kill_loop::main(args),
        Command::Power(args) => power::main(args),
        Command::Syscalls(args) => syscalls::main(args),
        Command::Run(args) => run::main(args),
        Command::Racers(args) => racers::main(args),
        Command::Catalog(args) => catalog::main(args),
        Command::Boundaries(args) => boundaries::main(args),
        Command::Subscriptions(args) => subscriptions::main(args),
        Command::Recovery(args) => recovery::main(args),
        Command::Relay(args) => relay::main(args),
        Command::Schedules(args) => schedules::main(args),
        Command::Groups(args) => groups::main(args),
        Command::Clients(args) => clients::main(args),
        Command::Upgrade(args) => upgrade::main(args),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }
}
