//! The part of the scripts that is about consumer groups.

use tidemark_state_machine::{
    CreateGroupOutcome, DeleteGroupOutcome, FloorOutcome, GroupDefinition, GroupLife, GroupSettled,
    ParkedOutcome,
    command::{
        AdvanceFloors, CreateGroup, DeleteGroup, FloorAdvance, GroupSettlements, ParkedRange, Settle,
        Settlement, Trim, Verdict,
    },
    consumer_group::{self, SettledRange},
};

use super::*;

/// Runs a directive about groups.
pub fn run(replica: &mut Replica, case: &mut TestCase) -> String {
    let command = match case.directive.as_str() {
        "create-group" => create(replica, case),
        "delete-group" => {
            let group = life(replica, case);
            Command::DeleteGroup(DeleteGroup { time_ms: number(case, "time"), group })
        }
        "settle" => {
            let group = life(replica, case);
            let settlements = case.input.lines().map(settlement).collect();
            let groups = vec![GroupSettlements { group, settlements }];
            Command::Settle(Settle { time_ms: number(case, "time"), groups })
        }
        "advance" => {
            let group = life(replica, case);
            let after: Option<String> = argument(case, "after");
            let to: String = argument(case, "to").expect("it ends somewhere");
            let advances =
                vec![FloorAdvance { group, after: after.map(|after| place(&after)), to: place(&to) }];
            Command::AdvanceFloors(AdvanceFloors { time_ms: number(case, "time"), advances })
        }
        "replay" => Command::ReplayParked(range(replica, case)),
        "purge" => Command::PurgeParked(range(replica, case)),
        "remove-settled" => {
            let (boundary, time_ms) = (named(replica, case), number(case, "time"));
            let incarnation = boundary.incarnation;
            Command::RemoveSettled(Trim { time_ms, boundary: boundary.hash(), incarnation, step: None })
        }
        "group" => return describe_group(replica, case),
        other => panic!("no directive {other}"),
    };
    super::outcome(&replica.apply(&command))
}

fn create(replica: &Replica, case: &mut TestCase) -> Command {
    let boundary = named(replica, case);
    let name: String = argument(case, "name").expect("a group has a name");
    let mut definition = GroupDefinition::new(name);
    if let Some(max_attempts) = argument(case, "attempts") {
        definition.max_attempts = max_attempts;
    }
    let start: Option<String> = argument(case, "start");
    Command::CreateGroup(CreateGroup {
        time_ms: number(case, "time"),
        event_id: id(number(case, "id")),
        boundary: boundary.hash(),
        incarnation: boundary.incarnation,
        definition,
        start: start.map(|start| place(&start)),
    })
}

/// The present life of a group, unless an epoch is given.
#[track_caller]
fn life(replica: &Replica, case: &mut TestCase) -> GroupLife {
    let boundary = named(replica, case).hash();
    let name: String = argument(case, "group").expect("a group is named");
    let group = consumer_group::group(&*replica.snapshot(), boundary, &name).expect("readable");
    match argument(case, "epoch") {
        Some(epoch) => GroupLife { boundary, name, epoch: id(epoch), revision: 0 },
        None => group.expect("the group exists").life,
    }
}

fn settlement(line: &str) -> Settlement {
    let words: Vec<_> = line.split_whitespace().collect();
    let number = |text: &str| text.parse().expect("a number");
    let (position, verdict) = match words[..] {
        ["ack", position] => (position, Verdict::Ack),
        ["nack", position, attempt, retry_at_ms, reason] => {
            let (attempt, retry_at_ms) = (number(attempt) as u32, number(retry_at_ms));
            (position, Verdict::Nack { attempt, retry_at_ms, reason: reason.to_owned() })
        }
        ["park", position, attempt, reason] => {
            (position, Verdict::Park { attempt: number(attempt) as u32, reason: reason.to_owned() })
        }
        _ => panic!("no settlement {line}"),
    };
    Settlement { position: place(position), verdict }
}

fn range(replica: &Replica, case: &mut TestCase) -> ParkedRange {
    let group = life(replica, case);
    let mut at = |name| place(&argument::<String>(case, name).expect("a range has two ends"));
    let (first, last) = (at("first"), at("last"));
    ParkedRange { time_ms: number(case, "time"), group, first, last }
}

pub fn outcome(outcome: &Outcome) -> String {
    match outcome {
        Outcome::CreateGroup(CreateGroupOutcome::Created(group)) => {
            format!("created {}, epoch {}\n", group.life.name, group.life.epoch)
        }
        Outcome::CreateGroup(CreateGroupOutcome::AlreadyExists(group)) => {
            format!("{} exists, epoch {}\n", group.life.name, group.life.epoch)
        }
        Outcome::CreateGroup(CreateGroupOutcome::Rejected(rejection)) => format!("rejected {rejection:?}\n"),
        Outcome::DeleteGroup(DeleteGroupOutcome::Deleted { more }) => format!("deleted, more={more}\n"),
        Outcome::DeleteGroup(DeleteGroupOutcome::GroupGone) => "the group is gone\n".to_owned(),
        Outcome::Settle(groups) => groups.iter().map(settled).collect(),
        Outcome::AdvanceFloors(outcomes) => outcomes.iter().map(floor).collect(),
        Outcome::ReplayParked(parked) | Outcome::PurgeParked(parked) => match parked {
            ParkedOutcome::Done { count, next } => {
                let next = next.map_or("none".to_owned(), |next| next.to_string());
                format!("{count} events, next {next}\n")
            }
            ParkedOutcome::GroupGone => "the group is gone\n".to_owned(),
        },
        Outcome::RemoveSettled(outcome) => format!("{outcome:?}\n"),
        other => panic!("{other:?} is not about groups"),
    }
}

fn settled(group: &GroupSettled) -> String {
    match group {
        GroupSettled::Answered(outcomes) => outcomes.iter().map(|outcome| format!("{outcome:?}\n")).collect(),
        GroupSettled::GroupGone => "the group is gone\n".to_owned(),
    }
}

fn floor(outcome: &FloorOutcome) -> String {
    match outcome {
        FloorOutcome::Advanced { floor, more } => format!("floor {floor}, more={more}\n"),
        FloorOutcome::Unsettled { position } => format!("rejected, {position} waits\n"),
        FloorOutcome::Beyond { frontier } => format!("rejected, beyond {frontier}\n"),
        FloorOutcome::Full => "rejected, full\n".to_owned(),
        FloorOutcome::GroupGone => "the group is gone\n".to_owned(),
    }
}

fn describe_group(replica: &Replica, case: &mut TestCase) -> String {
    let (life, snapshot) = (life(replica, case), replica.snapshot());
    let progress =
        consumer_group::progress(&*snapshot, &life).expect("readable").expect("the group is alive");
    let mut text = format!("floor {}\n", progress.floor);
    for SettledRange { after, to } in
        consumer_group::settled(&*snapshot, &life, Position::START, 100).expect("readable").ranges
    {
        let _ = writeln!(text, "settled behind {after} to {to}");
    }
    for retry in consumer_group::retries(&*snapshot, &life).expect("readable") {
        let _ =
            writeln!(text, "retry {} attempts={} at={}", retry.position, retry.attempts, retry.not_before_ms);
    }
    for parked in consumer_group::parked(&*snapshot, &life, Position::START, 100).expect("readable").parked {
        let _ = writeln!(
            text,
            "parked {} attempts={} at={} {}",
            parked.position, parked.attempts, parked.parked_at_ms, parked.reason
        );
    }
    text
}
