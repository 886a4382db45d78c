//! How many cases a property test of the integration tests runs. The tests of several crates include this file.

use proptest::test_runner::Config;

/// Runs `PROPERTY_CASES_PERCENT` percent of `cases`, and at least one. Without the variable, all run.
#[allow(clippy::disallowed_methods, reason = "only apply must ignore the environment")]
pub fn cases(cases: u32) -> Config {
    let percent = std::env::var("PROPERTY_CASES_PERCENT")
        .map_or(100, |text| text.parse().expect("PROPERTY_CASES_PERCENT must be a whole number"));
    let cases = cases.saturating_mul(percent).div_ceil(100).max(1);
    Config { cases, failure_persistence: None, ..Config::default() }
}
