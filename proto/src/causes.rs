//! Adds the chain of causes to an error message.

use std::error::Error;

/// Appends the causes of `error` to `message`. Often only a cause says, for example, that a connection was refused.
/// Omits a cause that the message already names, and the less specific errors that wrap that cause.
pub fn with_causes(message: &str, error: &dyn Error) -> String {
    let causes = std::iter::successors(error.source(), |cause| (*cause).source());
    let causes: Vec<String> = causes.map(ToString::to_string).collect();
    let named = causes.iter().rposition(|cause| message.contains(cause.as_str())).map_or(0, |last| last + 1);
    let mut text = message.to_owned();
    for cause in &causes[named..] {
        // Some errors repeat what their cause says.
        if !text.contains(cause.as_str()) {
            text = format!("{text}: {cause}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Errors from the outermost to the root.
    #[derive(Debug)]
    struct Caused(&'static str, Option<Box<Caused>>);

    impl Caused {
        fn chain(texts: &[&'static str]) -> Self {
            let (text, causes) = texts.split_first().expect("at least one error");
            Self(text, (!causes.is_empty()).then(|| Box::new(Self::chain(causes))))
        }
    }

    impl std::fmt::Display for Caused {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str(self.0)
        }
    }

    impl Error for Caused {
        fn source(&self) -> Option<&(dyn Error + 'static)> {
            self.1.as_deref().map(|cause| cause as _)
        }
    }

    #[test]
    fn all_causes_follow_the_message() {
        let error = Caused::chain(&["cannot read", "disk failed", "cable is out"]);
        assert_eq!(with_causes("cannot read", &error), "cannot read: disk failed: cable is out");
        assert_eq!(with_causes("alone", &Caused::chain(&["alone"])), "alone");
    }

    #[test]
    fn what_is_said_is_not_said_again() {
        let error = Caused::chain(&["status", "transport error", "connect error", "refused"]);
        assert_eq!(with_causes("connect error", &error), "connect error: refused");
        assert_eq!(with_causes("connect error: refused", &error), "connect error: refused");
        let error = Caused::chain(&["status", "broken: reset by peer", "reset by peer"]);
        assert_eq!(with_causes("call", &error), "call: broken: reset by peer");
    }
}
