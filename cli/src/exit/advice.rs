//! The commands that errors and warnings tell the user to run next.

use tidemark_proto::{ApiError, query_text::name_text};
use tidemark_state_machine::boundary::NAME_BYTES_MAX;

use super::CliError;

impl CliError {
    /// Adds the command that helps, where the server's message can only name the cause.
    #[must_use]
    pub fn with_command(self, boundary: Option<&str>) -> Self {
        let Some(error) = self.of_api() else { return self };
        let advice = match (error, boundary) {
            (ApiError::BoundaryUnknown { boundary }, _) => {
                format!("run: tidemark boundary create {}", valid_name(boundary))
            }
            (ApiError::InvalidRequest { field, why, .. }, _) if field == "confirm" => return Self::Refused(format!("{why} with --yes")),
            (ApiError::InvalidRequest { field, why, .. }, _) if field == "archive" => return Self::Refused(why.clone()),
            (ApiError::Unauthenticated { .. }, _) => {
                "give --token-file (a node's admin.token is in its data directory), or run: tidemark login USER".to_owned()
            }
            (ApiError::PermissionDenied { .. }, _) => {
                "`tidemark whoami` shows the caller's grants; if one is missing, an administrator adds it with `tidemark user change`".to_owned()
            }
            (ApiError::ContextConflict { .. }, Some(boundary)) => {
                format!(
                    "nothing was written: decide again after tidemark read {boundary} QUERY --context"
                )
            }
            (ApiError::ScanBudgetExceeded { unfinished_index: Some(_), .. }, Some(boundary)) => {
                format!("tidemark index list {boundary} shows the progress")
            }
            (ApiError::ScanBudgetExceeded { fields, .. }, Some(boundary)) if !fields.is_empty() => {
                create_command(boundary, fields)
            }
            _ => return self,
        };
        self.advise(advice)
    }
}

/// The nearest name that a boundary or an index may have.
pub fn valid_name(name: &str) -> String {
    let underscore = (!name.starts_with(|first: char| !first.is_ascii_digit())).then_some('_');
    let rest = name.chars().map(|character| if character.is_ascii_alphanumeric() { character } else { '_' });
    underscore.into_iter().chain(rest).take(NAME_BYTES_MAX).collect()
}

/// The command that creates an index on `fields`.
pub fn create_command(boundary: &str, fields: &[String]) -> String {
    let names = fields.iter().map(|key| {
        let name = name_text(key);
        // After a colon of a bare name, `--field` expects a type.
        let name = if name == *key && key.contains(':') { format!("\"{key}\"") } else { name };
        format!(" --field {}", shlex::try_quote(&name).unwrap_or_default())
    });
    let index = valid_name(&format!("by_{}", fields.join("_")));
    format!("tidemark index create --boundary {boundary} {index}{}", names.collect::<String>())
}

#[cfg(test)]
mod tests {
    use tidemark_proto::text::index::FieldText;

    use super::*;

    #[test]
    fn an_advised_index_can_be_typed_as_it_is_printed() {
        let keys = ["sku", "a b", "a:b", "__eventId", "$(x)"].map(str::to_owned);
        let words = shlex::split(&create_command("shop", &keys)).unwrap();
        let fields = words
            .windows(2)
            .filter(|pair| pair[0] == "--field")
            .map(|pair| pair[1].parse::<FieldText>().unwrap().key);
        assert_eq!(fields.collect::<Vec<_>>(), keys);
    }
}
