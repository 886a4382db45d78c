//! Two valid grants have in common exactly what both cover.

#![no_main]

use prost::Message;
use tidemark_proto::record::{Grant, Right, RoleRow};
use tidemark_state_machine::access::{AccessEvent, check, grant};
use tidemark_storage::Overlay;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let Ok(role) = RoleRow::decode(bytes) else { return };
    let created = RoleRow { name: "role".into(), grants: role.grants.clone(), ..RoleRow::default() };
    let is_valid = check(&Overlay::empty(), &AccessEvent::RoleCreated(created), 0).is_ok_and(|refusal| refusal.is_none());
    let (true, [one, other], false) = (is_valid, &role.grants[..], role.name.contains('*')) else { return };
    let common = grant::common(one, other);
    for right in (1..=9).filter_map(|number| Right::try_from(number).ok()) {
        let covers = |given: &Grant| grant::covers(given, right, &role.name, Some(&role.description));
        assert_eq!(common.iter().any(covers), covers(one) && covers(other), "{right:?} in {role:?}");
    }
});
