//! Finds the stored events that today's enum cannot decode. Only the real decoder knows the upcasts and serde's attributes.

use std::collections::BTreeMap;

use tidemark_client::{Client, Error, v1};

use crate::{DecodeError, DomainEvent};

/// One finding for each stored type. The scheduled events come first, so that none is missed if it happens meanwhile.
pub(super) async fn find<E: DomainEvent>(
    client: &Client,
    boundary: &str,
    query: v1::Query,
) -> Result<Vec<v1::QueryFinding>, Error> {
    let mut failures = BTreeMap::<String, (u64, DecodeError)>::new();
    let mut decode = |event: &v1::Event| {
        if let Err(error) = E::decode(event) {
            failures.entry(event.event_type.clone()).or_insert((0, error)).0 += 1;
        }
    };
    let boundary = boundary.to_owned();
    let mut request =
        v1::ListScheduledRequest { boundary, query: Some(query), count: 1000, ..Default::default() };
    loop {
        let page = client.list_scheduled(request.clone()).await?;
        page.events.iter().for_each(&mut decode);
        request.from_position = page.next_position;
        if request.from_position.is_none() {
            break;
        }
    }
    let read =
        v1::ReadEventsRequest { boundary: request.boundary, query: request.query, ..Default::default() };
    let mut reader = client.read_events(read);
    while let Some(event) = reader.next().await? {
        decode(&event);
    }
    let findings = failures.into_iter().map(|(event_type, (events, first))| {
        let message = format!("{events} {event_type} cannot be decoded. First error: {first}");
        v1::QueryFinding { event_type, events, message, ..Default::default() }
    });
    Ok(findings.collect())
}
