//! The calls about users, roles, tokens, the mode of access and quotas. Each change is one event of the catalog.

mod changes;
mod settings;
mod tokens;
mod users;

use prost::Message;

/// A message of the API as its row, or the other way round: the two have the same fields under the same numbers.
pub(super) fn transcode<To: Message + Default>(from: &impl Message) -> To {
    To::decode(&*from.encode_to_vec()).expect("both have the same fields")
}

#[cfg(test)]
mod tests {
    use tidemark_proto::{record, v1};

    use super::transcode;

    /// Both ways, with a value of its own in each field. A new field of the API fails to compile here.
    macro_rules! same_fields {
        ($api:ident, $row:ident, { $($field:ident: $value:expr),+ } $(, $other:ident: $of_api:expr => $of_row:expr)*) => {
            let api = v1::$api { $($field: $value,)+ $($other: $of_api,)* };
            #[allow(clippy::needless_update, reason = "some rows have more fields")]
            let row = record::$row { $($field: $value,)+ $($other: $of_row,)* ..Default::default() };
            assert_eq!(transcode::<record::$row>(&api), row);
            assert_eq!(transcode::<v1::$api>(&row), api);
        };
    }

    #[test]
    fn messages_and_rows_number_their_fields_alike() {
        let grants = vec![v1::Grant { rights: vec![1, 4], boundary: "b".into(), names: "n".into() }];
        let rows = vec![record::Grant { rights: vec![1, 4], boundary: "b".into(), names: "n".into() }];
        let at = Some(v1::Position { commit_position: 7, prepare_position: 8 });
        let at_row = Some(record::Position { commit_position: 7, prepare_position: 8 });
        for disabled in [false, true] {
            same_fields!(User, UserRow, {
                name: "a".into(), description: "b".into(), roles: vec!["c".into()], identities: vec!["d".into()],
                disabled: disabled, has_password: !disabled
            }, grants: grants.clone() => rows.clone(), changed_at: at => at_row);
        }
        same_fields!(AccessRole, RoleRow, { name: "a".into(), description: "b".into(), claims: vec!["c".into()] },
            grants: grants => rows, changed_at: at => at_row);
        same_fields!(Quota, QuotaRow, { events_per_second: 1, bytes_per_second: 2, stored_bytes: 3 });
    }

    #[test]
    fn messages_and_rows_number_their_enums_alike() {
        macro_rules! same_values {
            ($($name:ident),+) => {$(
                for number in 0..64 {
                    let of_api = v1::$name::try_from(number).ok().map(|value| value.as_str_name());
                    assert_eq!(of_api, record::$name::try_from(number).ok().map(|value| value.as_str_name()));
                }
            )+};
        }
        same_values!(Right, AccessMode, AuditLevel);
    }
}
