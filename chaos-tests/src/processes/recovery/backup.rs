//! Restores a backup taken under load into a new cluster, and checks that nothing changed.

use std::pin::pin;

use futures::TryStreamExt;
use serde_json::Value;
use tidemark_client::{Client, EventToSave, NOTHING, SaveRequest, tag, v1};
use tokio::time::Instant;

use super::{Args, Error, SMALL_LOG, STEADY, STORED, compare, store};
use crate::processes::{
    servers::{PATIENCE, client_of_all, follower, say},
    writers::load::Load,
};

/// Writers meanwhile.
const WRITERS: u64 = 32;

/// Saves that depend on something, which is kept with them.
const DECISIONS: u64 = 100;

/// Events of one page.
const PAGE_EVENTS: u32 = 5_000;

pub(super) async fn measure(args: &Args) -> Result<Vec<String>, Error> {
    let (mut cluster, scratch) = args.servers.start(3, &SMALL_LOG, &[STORED, STEADY]).await?;
    let client = client_of_all(&cluster).await?;
    let field = v1::IndexField { json_key: "number".to_owned(), ..Default::default() };
    let index =
        v1::IndexDefinition { name: "by_number".to_owned(), fields: vec![field], ..Default::default() };
    client.create_index(STORED, index).await?;
    store(&client, args.events).await?;
    let decisions = decide(&client, args.events).await?;

    let load = Load::start(&client, STEADY, WRITERS, Instant::now());
    super::until("the first saves", async || Ok(load.appends().len() as u64 > WRITERS)).await?;
    let before = load.appends().iter().filter(|append| append.is_acknowledged()).count() as u64;
    let file = scratch.path().join("backup").display().to_string();
    let url = cluster.client_address(follower(&cluster).await?);
    let (began, run) = (Instant::now(), |command: &[&str]| {
        let command: Vec<String> = command.iter().map(|argument| (*argument).to_owned()).collect();
        async move { args.servers.command(&command).await }
    });
    run(&["backup", "--to", &file, "--url", &url]).await?;
    let taken_after = began.elapsed();
    run(&["verify", &file]).await?;
    drop(load.pause().await);
    drop(load);

    let (mut restored, elsewhere) = args.servers.prepare(3, &SMALL_LOG)?;
    let began = Instant::now();
    for id in 1..=3 {
        let command = [vec!["restore".to_owned(), file.clone()], restored.data_flags(id)].concat();
        args.servers.command(&command).await?;
    }
    let restored_after = began.elapsed();
    restored.start_all(PATIENCE).await?;
    let new = client_of_all(&restored).await?;
    let mut problems = Vec::from_iter(compare("backup", &new).await?);
    let [stored, steady] =
        [equal_events(&client, &new, STORED).await?, equal_events(&client, &new, STEADY).await?];
    say(&format!(
        "backup: taken in {:.1} s and restored three times in {:.1} s; {stored:?} and {steady:?} events are as they were",
        taken_after.as_secs_f64(),
        restored_after.as_secs_f64()
    ));
    if stored != Ok(args.events + DECISIONS) {
        problems
            .push(format!("backup: in {STORED}, {} events were saved: {stored:?}", args.events + DECISIONS));
    }
    if !steady.as_ref().is_ok_and(|events| *events >= before) {
        problems.push(format!("backup: in {STEADY}, {before} events were saved before: {steady:?}"));
    }
    for write_id in decisions {
        let [old, new] = [context(&client, &write_id).await?, context(&new, &write_id).await?];
        if old.is_empty() || old != new {
            problems.push(format!("backup: save {write_id} depended on {old:?}, and then on {new:?}"));
        }
    }
    let [old, new] = [definitions(&client).await?, definitions(&new).await?];
    if old.is_empty() || old != new {
        problems.push(format!("backup: the indexes were {old:?}, and then {new:?}"));
    }
    let mut digests = Vec::new();
    for (cluster, directory) in [(&cluster, scratch.path()), (&restored, elsewhere.path())] {
        let (to, url) =
            (directory.join("export").display().to_string(), cluster.client_addresses().join(","));
        let said = run(&["export", "--boundary", STORED, "--to", &to, "--url", &url, "--json"]).await?;
        let said: Value = serde_json::from_str(&said).unwrap_or_default();
        digests.push(said["digest"].clone());
    }
    if digests[0].is_null() || digests[0] != digests[1] {
        problems.push(format!("backup: the digests of {STORED} are {digests:?}"));
    }
    cluster.kill_all().await?;
    restored.kill_all().await?;
    Ok(problems)
}

/// Saves events that depend on something, and gives the ids of these saves.
async fn decide(client: &Client, first: u64) -> Result<Vec<String>, Error> {
    let mut write_ids = Vec::new();
    for number in first..first + DECISIONS {
        let event = EventToSave::new("Decided", format!("{{\"number\":{number}}}"));
        let save = SaveRequest::new(STORED).event(event).observe(tag("number").eq(number), NOTHING);
        write_ids.push(client.save(save).await?.write_id);
    }
    Ok(write_ids)
}

/// Reads everything from the new cluster and compares it with what the old one has there. How many events there are, or the
/// first one that differs.
async fn equal_events(old: &Client, new: &Client, boundary: &str) -> Result<Result<u64, String>, Error> {
    let request = v1::GetEventsRequest {
        boundary: boundary.to_owned(),
        count: PAGE_EVENTS,
        ..v1::GetEventsRequest::default()
    };
    let (mut expected, mut found) = (pin!(old.read_all(request.clone())), pin!(new.read_all(request)));
    let mut count = 0;
    while let Some(found) = found.try_next().await? {
        let expected = expected.try_next().await?;
        if expected.as_ref() != Some(&found) {
            return Ok(Err(format!("event {count} is {found:?}, not {expected:?}")));
        }
        count += 1;
    }
    Ok(Ok(count))
}

async fn context(client: &Client, write_id: &str) -> Result<Vec<v1::Observation>, Error> {
    let (boundary, write_id) = (STORED.to_owned(), write_id.to_owned());
    let request = v1::GetWriteContextRequest { boundary, write_id, consistency: None, ..Default::default() };
    Ok(client.get_write_context(request).await?.observations)
}

async fn definitions(client: &Client) -> Result<Vec<Option<v1::IndexDefinition>>, Error> {
    let request = v1::ListIndexesRequest { boundary: STORED.to_owned(), ..Default::default() };
    Ok(client.list_indexes(request).await?.into_iter().map(|index| index.definition).collect())
}
