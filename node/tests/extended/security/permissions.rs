//! Every RPC with every kind of caller in every mode, against `permissions.txt`.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures::future::join_all;
use prost::Message;
use tidemark_orisun::pb;
use tidemark_proto::{
    FILE_DESCRIPTOR_SET,
    encoded::Encoded,
    v1::{self, consume_request::Item, save_events_stream_response::Result as Saved},
};
use tonic::Status;

use super::*;

/// The requests name a boundary that does not exist, or are invalid, so that those that pass change nothing.
const TARGET: &str = "missing";
const NAME: &str = "mailer";

/// The first answer to one message.
pub async fn call(channel: Channel, rpc: &str, token: Option<&str>, message: Vec<u8>) -> Result<(), Status> {
    let (mut grpc, messages) = (tonic::client::Grpc::new(channel), tokio_stream::once(Bytes::from(message)));
    let request = match token {
        Some(token) => with_token(token, messages),
        None => Request::new(messages),
    };
    grpc.ready().await.expect("a lazy channel is ready");
    let (service, method) = rpc.rsplit_once('.').expect("a service and a method");
    let package = if service.contains('.') { "" } else { "tidemark.v1." };
    let path = format!("/{package}{service}/{method}").parse().expect("a path");
    let answer = grpc
        .streaming(request, path, Encoded::default())
        .await?
        .into_inner()
        .message()
        .await?
        .unwrap_or_default();
    // Both streams have an error in the same field.
    match v1::SaveEventsStreamResponse::decode(answer).map(|answer| answer.result) {
        Ok(Some(Saved::Error(error))) if rpc.ends_with("EventsStream") => Err(ApiError::from(error).into()),
        _ => Ok(()),
    }
}

/// The request of a line of the table.
fn request(line: &str) -> Vec<u8> {
    let (boundary, name) = (TARGET.to_owned(), NAME.to_owned());
    // Most requests begin with the boundary, and go on with a name.
    let (in_boundary, named) = (
        v1::GetBoundaryRequest { name: boundary.clone(), consistency: None }.encode_to_vec(),
        v1::GetGroupRequest { boundary: boundary.clone(), name: name.clone(), consistency: None }
            .encode_to_vec(),
    );
    let facts = |if_it_has: &str| vec![v1::Observation::default(); usize::from(line.ends_with(if_it_has))];
    let events = vec![v1::EventToSave { fire_if: facts("fire_if"), ..Default::default() }];
    let save = v1::SaveEventsRequest {
        boundary: boundary.clone(),
        events,
        consistency: facts("consistency"),
        ..Default::default()
    };
    let definition = Some(v1::BoundaryDefinition {
        name: boundary.clone(),
        time_bucket_ms: u64::MAX,
        ..Default::default()
    });
    let (rpc, variant) = line.split_once(' ').unwrap_or((line, ""));
    match (rpc.split_once('.').expect("a service and a method"), variant) {
        (("orisun", method), _) => orisun_request(method, variant).unwrap_or(in_boundary),
        ((_, "SaveEvents"), _) => save.encode_to_vec(),
        ((_, "SaveEventsStream"), _) => {
            v1::SaveEventsStreamRequest { save: Some(save), ..Default::default() }.encode_to_vec()
        }
        ((_, "GetEventsStream"), _) => {
            let read = Some(v1::GetEventsRequest { boundary, ..Default::default() });
            v1::GetEventsStreamRequest { read, ..Default::default() }.encode_to_vec()
        }
        (_, "with a name") => {
            v1::CatchUpSubscribeToEventsRequest { boundary, subscriber_name: name, ..Default::default() }
                .encode_to_vec()
        }
        ((_, "Consume"), _) => {
            let change_query = variant == "that changes the query";
            let group = if variant.is_empty() || change_query { name } else { String::new() };
            v1::ConsumeRequest {
                item: Some(Item::Open(v1::ConsumeOpen {
                    boundary,
                    group,
                    change_query,
                    ..Default::default()
                })),
            }
            .encode_to_vec()
        }
        ((_, "CreateBoundary" | "BeginImport"), _) => v1::BeginImportRequest { definition }.encode_to_vec(),
        (_, "as a dry run") => {
            v1::DeclareSchemasRequest { boundary, dry_run: true, ..Default::default() }.encode_to_vec()
        }
        (_, "of all boundaries") => Vec::new(),
        (_, "of a boundary") => v1::TakeBackupRequest { boundary, ..Default::default() }.encode_to_vec(),
        (_, "with credentials") => {
            v1::TakeBackupRequest { credentials: true, ..Default::default() }.encode_to_vec()
        }
        ((_, "CommitPosition" | "GetGroup" | "ListParked" | "ReplayParked" | "PurgeParked"), _) => named,
        (("Access", "SetPassword" | "IssueToken" | "ListTokens"), "") => in_boundary,
        (("Access" | "Cluster", _) | (_, "TakeBackup" | "GetServerInfo"), _) => Vec::new(),
        _ => in_boundary,
    }
}

/// Nothing if it has only the boundary.
fn orisun_request(method: &str, variant: &str) -> Option<Vec<u8>> {
    let boundary = if variant == "of orisun_admin" { "orisun_admin" } else { TARGET }.to_owned();
    let query = pb::Query { criteria: vec![pb::Criterion::default(); usize::from(!variant.is_empty())] };
    Some(match method {
        "EventStore.SaveEvents" => {
            let query = Some(pb::SaveQuery { expected_position: None, subset_query: Some(query) });
            pb::SaveEventsRequest { boundary, query, events: Vec::new() }.encode_to_vec()
        }
        "EventStore.SaveEventsV2" => {
            let consistency = vec![pb::ConsistencyObservation::default(); query.criteria.len()];
            pb::SaveEventsV2Request { boundary, consistency, events: Vec::new() }.encode_to_vec()
        }
        "EventStore.GetEvents" => {
            pb::GetEventsRequest { boundary, count: 1, ..Default::default() }.encode_to_vec()
        }
        "EventStore.CatchUpSubscribeToEvents" => {
            let subscriber_name = if variant.is_empty() { "" } else { NAME }.to_owned();
            pb::CatchUpSubscribeToEventStoreRequest { boundary, subscriber_name, ..Default::default() }
                .encode_to_vec()
        }
        "Admin.CreateBoundary" => {
            let placement =
                Some(pb::BoundaryPlacementInput { backend: NAME.to_owned(), namespace: NAME.to_owned() });
            let description = "too long".repeat(1_000);
            pb::CreateBoundaryRequest { name: boundary, description, placement, ..Default::default() }
                .encode_to_vec()
        }
        _ => return None,
    })
}

/// A kind of caller.
struct Caller {
    name: String,
    token: Option<String>,
    /// What it has in the boundary of the requests; nothing: it has no valid credentials.
    rights: Option<Vec<String>>,
}

async fn callers(secured: &Secured) -> Vec<Caller> {
    let invalid = |name: &str, token| Caller { name: name.to_owned(), token, rights: None };
    let revoked = secured.user("revoked", &["ADMIN"]).await;
    secured.admin.revoke_token(revoked.token.expect("a token").id).await.expect("it is revoked");
    let expired = secured
        .admin
        .issue_token(IssueTokenRequest { lifetime_ms: 1, ..token_of("revoked") })
        .await
        .expect("a token");
    let (disabled, valid) =
        (secured.user("disabled", &["ADMIN"]).await, secured.user("valid", &["ADMIN"]).await);
    let user = secured.admin.user("disabled").await.expect("an answer").expect("a user");
    secured.admin.put_user(User { disabled: true, ..user }).await.expect("it is disabled");
    let mut all = vec![
        invalid("nothing", None),
        invalid("wrong", Some(format!("{}0", valid.secret))),
        invalid("wrong admin.token", Some(format!("tma_{}", "0".repeat(64)))),
        invalid("no token", Some("a.b.c".to_owned())),
        invalid("revoked", Some(revoked.secret)),
        invalid("expired", Some(expired.secret)),
        invalid("disabled", Some(disabled.secret)),
    ];
    let mut grants: Vec<(String, String)> =
        ["OBSERVE", "OPERATE", "BACKUP", "ADMIN"].map(|right| (right.into(), right.into())).into();
    for rights in [
        "READ",
        "APPEND",
        "SUBSCRIBE",
        "CONSUME",
        "MANAGE",
        "READ,APPEND",
        "READ,MANAGE",
        "APPEND,MANAGE",
        "CONSUME,MANAGE",
    ] {
        grants.push((format!("{rights}:{TARGET}"), rights.into()));
        grants.push((format!("{rights}:orders"), String::new()));
    }
    grants.extend(
        ["SUBSCRIBE", "CONSUME"]
            .map(|right| (format!("{right}:{TARGET}:billing"), format!("{right}-other-name"))),
    );
    grants.push((format!("SUBSCRIBE,CONSUME:miss*:{NAME}"), "SUBSCRIBE,CONSUME".into()));
    for (index, (name, rights)) in grants.into_iter().enumerate() {
        let token = Some(secured.user(&format!("user{index}"), &[&name]).await.secret);
        all.push(Caller { name, token, rights: Some(rights.split(',').map(str::to_owned).collect()) });
    }
    all
}

fn expected(words: &[&str], caller: &Caller, mode: AccessMode) -> &'static str {
    let has = |word: &&str, rights: &[String]| {
        *word == "any" || word.split('+').all(|right| rights.iter().any(|own| own == right))
    };
    match &caller.rights {
        _ if words.contains(&"everybody") || (mode != AccessMode::Enforced && !words.contains(&"always")) => {
            "passes"
        }
        None => "unauthenticated",
        Some(rights) if rights == &["ADMIN"] || words.iter().any(|word| has(word, rights)) => "passes",
        Some(_) => "denied",
    }
}

fn table() -> Vec<(&'static str, Vec<&'static str>)> {
    let lines = include_str!("permissions.txt").lines().filter(|line| !line.starts_with('#'));
    let lines = lines.filter(|line| cfg!(feature = "orisun") || !line.starts_with("orisun."));
    lines
        .map(|line| line.split_once(": ").expect("a colon"))
        .map(|(line, words)| (line, words.split(' ').collect()))
        .collect()
}

#[test]
fn the_table_has_every_rpc() {
    let of_orisun = if cfg!(feature = "orisun") { tidemark_orisun::FILE_DESCRIPTOR_SET } else { &[] };
    let files =
        prost_types::FileDescriptorSet::decode(&*[FILE_DESCRIPTOR_SET, of_orisun].concat()).unwrap().file;
    let services = files.iter().flat_map(|file| file.service.iter().map(|service| (file.package(), service)));
    let rpcs: BTreeSet<_> = services
        .flat_map(|(package, service)| {
            let rpcs = service
                .method
                .iter()
                .map(move |method| format!("{package}.{}.{}", service.name(), method.name()));
            rpcs.map(|rpc| rpc.trim_start_matches("tidemark.v1.").to_owned())
        })
        .collect();
    assert_eq!(rpcs, table().iter().map(|(line, _)| line.split(' ').next().unwrap().to_owned()).collect());
}

#[tokio::test(flavor = "multi_thread")]
async fn exactly_those_pass_whom_the_table_names() {
    let secured = Secured::start(1, |_| {}).await;
    let (callers, channel, mut wrong) = (callers(&secured).await, secured.channel(0), Vec::new());
    for mode in [AccessMode::Open, AccessMode::Reported, AccessMode::Enforced] {
        if super::seeded_faults::wanted().is_some() && mode != AccessMode::Enforced {
            continue;
        }
        secured.admin.set_access(mode, AuditLevel::Unspecified).await.unwrap();
        for (line, words) in table() {
            let rpc = line.split(' ').next().unwrap();
            let answers = join_all(
                callers
                    .iter()
                    .map(|caller| call(channel.clone(), rpc, caller.token.as_deref(), request(line))),
            )
            .await;
            for (caller, answer) in callers.iter().zip(answers) {
                let found = match answer.map_err(ApiError::from) {
                    // Their answer is about a password, and about the credentials.
                    Err(ApiError::Unauthenticated { .. }) if rpc == "Access.LogIn" => "passes",
                    Err(ApiError::Unauthenticated { .. })
                        if rpc == "Access.GetCaller" && caller.rights.is_none() && caller.token.is_some() =>
                    {
                        "passes"
                    }
                    Err(ApiError::Unauthenticated { .. }) => "unauthenticated",
                    Err(ApiError::PermissionDenied { .. }) => "denied",
                    Err(ApiError::Transport { code: tonic::Code::NotFound, .. })
                        if rpc == "orisun.Admin.GetBoundary" =>
                    {
                        "passes"
                    }
                    Err(error @ (ApiError::Transport { .. } | ApiError::Internal { .. })) => {
                        panic!("{line}, {}: {error}", caller.name)
                    }
                    _ => "passes",
                };
                if found != expected(&words, caller, mode) {
                    wrong.push(format!("{mode:?}, {line}, {}: {found}", caller.name));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_does_not_tell_whether_the_boundary_exists() {
    let secured = Secured::start(1, |_| {}).await;
    let token = secured.user("shop", &["READ:orders"]).await.secret;
    let refusals = async || {
        let lines = table()
            .into_iter()
            .filter(|(line, words)| !words.contains(&"any") && !line.starts_with("Access"));
        let calls = lines.map(|(line, _)| {
            call(secured.channel(0), line.split(' ').next().unwrap(), Some(&token), request(line))
        });
        let statuses = join_all(calls).await.into_iter().map(Result::unwrap_err);
        statuses
            .map(|status| (status.code(), status.message().to_owned(), status.details().to_vec()))
            .collect::<Vec<_>>()
    };
    let unknown = refusals().await;
    assert_eq!(unknown[5].1, r#"GetEvents in "missing" without the permission READ is not permitted"#);
    create(&secured.admin, boundary(TARGET)).await;
    assert_eq!(refusals().await, unknown);
    secured.admin.delete_boundary(TARGET).await.unwrap();
    assert_eq!(refusals().await, unknown);
}
