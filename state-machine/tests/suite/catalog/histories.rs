//! Random histories of a few names against the diagram of states, and replicas that apply them in other chunks.

use proptest::prelude::*;

use super::*;

const NAMES: [&str; 3] = ["orders", "invoices", "stock"];

#[derive(Clone, Copy, Debug)]
enum Step {
    Create { name: usize, wide: bool },
    Activate { name: usize, present: bool },
    Fail { name: usize, present: bool },
    Deactivate { name: usize, present: bool },
    Erase { name: usize, present: bool },
    Delete { name: usize, present: bool },
    Save { name: usize, present: bool, events: usize },
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = (0..9, 0..NAMES.len(), prop::bool::weighted(0.9), 1..400_usize).prop_map(
        |(kind, name, present, events)| match kind {
            0 => Step::Create { name, wide: !present },
            1 | 2 => Step::Activate { name, present },
            3 => Step::Fail { name, present },
            4 => Step::Deactivate { name, present },
            5 => Step::Erase { name, present },
            6 => Step::Delete { name, present },
            _ => Step::Save { name, present, events },
        },
    );
    prop::collection::vec(step, 1..60)
}

/// What the diagram says of one name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Known {
    Nothing,
    Provisioning,
    Failed,
    Active,
    Inactive { erased: bool },
    Deleted,
}

struct Model {
    known: [Known; NAMES.len()],
    lives: [Vec<EventId>; NAMES.len()],
    wide: [bool; NAMES.len()],
    events: [u64; NAMES.len()],
}

impl Model {
    fn life(&self, name: usize, present: bool) -> BoundaryLife {
        let lives = &self.lives[name];
        let incarnation = if present { lives.last() } else { lives.iter().rev().nth(1) };
        life(NAMES[name], incarnation.copied().unwrap_or(EventId::ZERO))
    }

    /// Whether a change of this life can begin in one of these states.
    fn fits(&self, name: usize, present: bool, states: &[Known]) -> bool {
        present && states.contains(&self.known[name])
    }
}

fn wanted(name: usize, wide: bool) -> BoundaryDefinition {
    BoundaryDefinition { time_bucket_ms: if wide { 1_000 } else { 10 }, ..definition(NAMES[name]) }
}

fn step(run: &mut Run, model: &mut Model, fence: &Fence, step: Step) {
    let change = |run: &mut Run, event: &CatalogEvent, fits: bool| {
        assert_eq!(run.change(event).is_ok(), fits, "{event:?}");
        fits
    };
    match step {
        Step::Create { name, wide } => {
            let fits = match model.known[name] {
                Known::Nothing => true,
                Known::Failed | Known::Deleted => model.wide[name] == wide,
                Known::Provisioning | Known::Active | Known::Inactive { .. } => false,
            };
            if change(run, &CatalogEvent::Created(wanted(name, wide)), fits) {
                model.known[name] = Known::Provisioning;
                model.lives[name].push(run.boundary(NAMES[name]).incarnation);
                (model.wide[name], model.events[name]) = (wide, 0);
            }
        }
        Step::Activate { name, present } => {
            let fits = model.fits(name, present, &[Known::Provisioning]);
            if change(run, &CatalogEvent::Activated(model.life(name, present)), fits) {
                model.known[name] = Known::Active;
            }
        }
        Step::Fail { name, present } => {
            let fits = model.fits(name, present, &[Known::Provisioning]);
            let life = model.life(name, present);
            if change(run, &CatalogEvent::ProvisioningFailed { life, error: "no room".into() }, fits) {
                model.known[name] = Known::Failed;
            }
        }
        Step::Deactivate { name, present } => {
            let states = [Known::Provisioning, Known::Active, Known::Failed];
            let fits = model.fits(name, present, &states);
            if change(run, &CatalogEvent::Deactivated(model.life(name, present)), fits) {
                model.known[name] = Known::Inactive { erased: false };
            }
        }
        Step::Erase { name, present } => {
            let outcome = run.erase(&model.life(name, present), fence);
            let fits = present && matches!(model.known[name], Known::Inactive { .. });
            assert_eq!(outcome != EraseOutcome::Outdated, fits);
            if let EraseOutcome::Erased { more } = outcome {
                model.known[name] = Known::Inactive { erased: !more };
            }
        }
        Step::Delete { name, present } => {
            let fits = model.fits(name, present, &[Known::Inactive { erased: true }]);
            if change(run, &CatalogEvent::Deleted(model.life(name, present)), fits) {
                model.known[name] = Known::Deleted;
            }
        }
        Step::Save { name, present, events } => {
            let life = model.life(name, present);
            let saved = run.append(vec![request(&life, vec![event("a"); events])]);
            let written = matches!(saved[..], [AppendOutcome::Written(_)]);
            assert_eq!(written, model.fits(name, present, &[Known::Active]));
            model.events[name] += if written { events as u64 } else { 0 };
        }
    }
}

fn check(run: &Run, model: &Model) {
    for (index, name) in NAMES.into_iter().enumerate() {
        let row = read::boundary_by_name(&*run.replica.snapshot(), name).expect("readable");
        let state = row.map(|row| (row.state, row.erasure));
        let expected = match model.known[index] {
            Known::Nothing => None,
            Known::Provisioning => Some(BoundaryState::Provisioning),
            Known::Failed => Some(BoundaryState::Failed),
            Known::Active => Some(BoundaryState::Active),
            Known::Inactive { .. } => Some(BoundaryState::Inactive),
            Known::Deleted => Some(BoundaryState::Deleted),
        };
        assert_eq!(state.as_ref().map(|(state, _)| *state), expected, "{name}");
        let erased = matches!(state, Some((_, Some(Erasure::Done))));
        assert_eq!(erased, model.known[index] == Known::Inactive { erased: true }, "{name}");
        let range = tables::boundary_range(tables::EVENTS, BoundaryHash::of(name));
        let stored = run.replica.rows().iter().filter(|(key, _)| range.contains(key)).count() as u64;
        match model.known[index] {
            Known::Inactive { erased: false } => assert!(stored <= model.events[index]),
            Known::Active => assert_eq!(stored, model.events[index]),
            _ => assert_eq!(stored, 0, "{name} in {:?}", model.known[index]),
        }
    }
}

proptest! {
    #![proptest_config(crate::property_cases::cases(60))]

    #[test]
    fn boundaries_go_through_their_states_alike_on_all_replicas(steps in steps(), chunk in 2..20_usize) {
        let mut run = Run::bootstrapped();
        let fence = run.duty();
        let mut model = Model {
            known: [Known::Nothing; NAMES.len()],
            lives: Default::default(),
            wide: [false; NAMES.len()],
            events: [0; NAMES.len()],
        };
        for next in steps {
            step(&mut run, &mut model, &fence, next);
            check(&run, &model);
        }
        let mut other = Run { log: run.log.clone(), ..Run::new() };
        other.catch_up(chunk);
        prop_assert_eq!(other.replica.digest(), run.replica.digest());
    }
}
