//! For tests that need something of the machine.

/// Says that a test is skipped, and how to run it. In CI nothing may be skipped.
#[allow(clippy::print_stderr, reason = "people must see it")]
pub fn skip(why: &str) {
    assert_ne!(std::env::var("CI").as_deref(), Ok("true"), "{why}");
    eprintln!("skipped: {why}");
}
