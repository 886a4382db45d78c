//! The conformance suite of the clients: all languages play the same scenario at the same time, and each fault strikes once.
//!
//! `clients/conformance/README.md` has the steps of scenarios and the protocol of drivers.

mod admin;
mod bystanders;
mod checks;
mod driver;
mod faults;
mod player;
mod scenario;
mod values;
mod vectors;

use std::{path::PathBuf, process::ExitCode, time::Duration};

use futures::{StreamExt, future::join_all, stream};
use tokio::time::{Instant, timeout};

use self::{
    admin::Admin,
    driver::Driver,
    faults::Stage,
    player::Player,
    scenario::{Scenario, Step},
};
use super::{
    Error,
    servers::{Servers, judge, say},
};

/// Scenarios without faults that run at a time.
const SCENARIOS_AT_ONCE: usize = 4;

/// Ends a run that hangs. Each step has a limit of its own.
const TIME_MAX: Duration = Duration::from_secs(360);

/// What a driver or a scenario has done wrong.
type Problem = String;

/// Arguments of `chaos clients`.
#[derive(clap::Args, Debug)]
pub struct Args {
    #[command(flatten)]
    servers: Servers,
    /// Only this language: rust, or a folder of `clients`. May be repeated.
    #[arg(long = "language", value_name = "NAME")]
    languages: Vec<String>,
    /// Only this scenario. May be repeated.
    #[arg(long, value_name = "SCENARIO")]
    only: Vec<String>,
    /// Lets the Rust driver make this mistake, which the suite must find.
    #[arg(long, value_parser = ["repeats-event", "omits-event", "new-key", "unknown-is-unavailable"])]
    fault: Option<String>,
    /// Gives the nodes leases of the default duration instead of 2 s.
    #[arg(long)]
    default_leases: bool,
    /// The working copy with the drivers and the scenarios.
    #[arg(long, default_value = ".", value_name = "DIRECTORY")]
    repository: PathBuf,
}

/// Runs the command.
pub fn main(args: Args) -> ExitCode {
    judge("clients", &args.servers, "", async {
        let late = Error::Late { what: "the end of all scenarios".to_owned(), patience: TIME_MAX };
        timeout(TIME_MAX, run(&args)).await.map_err(|_| late)?
    })
}

async fn run(args: &Args) -> Result<Vec<Problem>, Error> {
    let scenarios = Scenario::load(&args.repository, &args.only)?;
    let drivers = Driver::start_all(&args.repository, &args.languages, args.fault.as_deref()).await?;
    let mut stage = Stage::start(args).await?;
    let admin = stage.admin().await?;

    let (mut alone, calm): (Vec<_>, Vec<_>) =
        scenarios.iter().partition(|scenario| scenario.is_alone || scenario.has_faults());
    // After a fault, the leader may still move.
    alone.sort_by_key(|scenario| scenario.has_faults());
    let calm = stream::iter(calm).map(|scenario| play(scenario, &drivers, &admin, None));
    let mut outcomes: Vec<_> = calm.buffer_unordered(SCENARIOS_AT_ONCE).collect().await;
    for scenario in alone {
        outcomes.push(play(scenario, &drivers, &admin, Some(&mut stage)).await);
        stage.restore().await?;
    }
    let mut problems = outcomes.into_iter().collect::<Result<Vec<_>, _>>()?.concat();
    for driver in drivers {
        problems.extend(driver.end().await);
    }
    stage.end().await?;
    Ok(problems)
}

/// Each driver plays the steps up to the next fault, which strikes when all have come there. One that fails drops out.
async fn play(
    scenario: &Scenario,
    drivers: &[Driver],
    admin: &Admin,
    mut stage: Option<&mut Stage>,
) -> Result<Vec<Problem>, Error> {
    let began = Instant::now();
    let mut players = Vec::from_iter(drivers.iter().map(|driver| Player::new(driver, admin, &scenario.name)));
    for steps in scenario.steps.split_inclusive(Step::is_fault) {
        join_all(players.iter_mut().map(|player| player.play(steps))).await;
        if let Some((fault, stage)) = steps.last().filter(|step| step.is_fault()).zip(stage.as_mut()) {
            stage.strike(fault).await?;
            players.iter_mut().for_each(|player| player.struck_at = Instant::now());
        }
    }
    let problems =
        Vec::from_iter(join_all(players.into_iter().map(Player::finish)).await.into_iter().flatten());
    let verdict = if problems.is_empty() { "ok" } else { "FAILED" };
    say(&format!(
        "{verdict:>6} {:>5.1} s  {}: {}",
        began.elapsed().as_secs_f64(),
        scenario.name,
        scenario.proves
    ));
    Ok(problems)
}

/// A scenario, a driver or a flag is not as it must be.
fn unusable(what: impl std::fmt::Display, why: impl std::fmt::Display) -> Error {
    Error::Command { command: what.to_string(), said: why.to_string() }
}
