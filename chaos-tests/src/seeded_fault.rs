//! Parses `--fault`: the name of a rule to break on purpose.

use tidemark_state_machine::seeded_faults::SeededFault;

pub(crate) fn parse(name: &str) -> Result<SeededFault, String> {
    SeededFault::named(name).ok_or_else(|| {
        let known: Vec<&str> = SeededFault::ALL.iter().map(|(name, _)| *name).collect();
        format!("there are {}", known.join(", "))
    })
}
