//! The second act: the cluster is secured while three programs write. One gets a token in time, one loses its token, and one never
//! has any.

use std::{collections::BTreeSet, path::Path, time::Duration};

use serde_json::json;
use tidemark_client::{Client, Error, EventToSave, SaveRequest};
use tidemark_local_cluster::Cluster;
use tidemark_proto::v1::{AccessMode, AuditLevel, BoundaryDefinition};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use super::{Narrator, PATIENCE, everything};
use crate::{access::local::Certificates, boundary::create_and_wait, exit::CliError};

const BOUNDARY: &str = "bookings";

/// Between two saves of one program.
const PAUSE: Duration = Duration::from_millis(5);

/// How long each step is shown.
const STEP: Duration = Duration::from_millis(300);

/// What the act has shown.
#[derive(Debug, Default)]
pub struct Secured {
    pub acknowledged: u64,
    /// Events that were acknowledged and are missing, or are there although they were refused.
    pub wrong: u64,
    /// Saves that failed although their program had the right, or nobody was asked for one.
    pub failed_early: u64,
    /// Whether the program without a token was refused once access was enforced.
    pub refused_stranger: bool,
    /// From the revocation until the last save that passed with the token had begun; nothing if none was refused.
    pub revoked_after: Option<Duration>,
}

/// What one program saw.
#[derive(Default)]
struct Saves {
    written: Vec<(String, Instant)>,
    /// When it got its first error, and whether that was about its credentials.
    failed: Option<(Instant, bool)>,
}

/// Saves with the present client until that fails or is taken away.
async fn write(name: &str, clients: watch::Receiver<Option<Client>>) -> Saves {
    let mut saves = Saves::default();
    loop {
        let Some(client) = clients.borrow().clone() else { return saves };
        let (id, began) = (format!("{name}-{}", saves.written.len()), Instant::now());
        let event = EventToSave::new("SeatBooked", json!({"by": name}).to_string()).event_id(&id);
        match client.save(SaveRequest::new(BOUNDARY).event(event)).await {
            Ok(_) => saves.written.push((id, began)),
            Err(error) => {
                let failed =
                    Some((Instant::now(), matches!(error, Error::Api(error) if error.is_about_caller())));
                return Saves { failed, ..saves };
            }
        }
        sleep(PAUSE).await;
    }
}

/// Plays the act with `anonymous`, a client without credentials.
pub async fn play(
    cluster: &mut Cluster,
    anonymous: &Client,
    directory: &Path,
    narrator: &Narrator,
) -> Result<Secured, CliError> {
    create_and_wait(
        anonymous,
        BoundaryDefinition { name: BOUNDARY.to_owned(), ..Default::default() },
        PATIENCE,
    )
    .await?;
    let programs = [(); 3].map(|()| watch::Sender::new(Some(anonymous.clone())));
    let [shop, kiosk, stranger] = &programs;
    narrator.say("second act: a shop, a kiosk and a stranger write, and the cluster is secured meanwhile");
    let steps = async {
        let secured = secure(cluster, directory, [shop, kiosk], narrator).await;
        programs.iter().for_each(|program| drop(program.send_replace(None)));
        secured
    };
    let (steps, shop, kiosk, stranger) = tokio::join!(
        steps,
        write("shop", shop.subscribe()),
        write("kiosk", kiosk.subscribe()),
        write("stranger", stranger.subscribe())
    );
    let (admin, [enforcing, revoking, revoked]) = steps?;
    let read = everything(&admin, BOUNDARY).await?;
    let stored: BTreeSet<_> = read.iter().map(|event| &event.event_id).collect();
    let written: BTreeSet<_> =
        [&shop, &kiosk, &stranger].iter().flat_map(|saves| &saves.written).map(|(id, _)| id).collect();
    let is_early =
        |saves: &Saves, due: Instant| saves.failed.is_some_and(|(at, is_refusal)| at < due || !is_refusal);
    let last_passed = kiosk.written.last().map_or(revoked, |(_, began)| *began);
    Ok(Secured {
        acknowledged: written.len() as u64,
        wrong: (stored.symmetric_difference(&written).count() + read.len() - stored.len()) as u64,
        failed_early: [shop.failed.is_some(), is_early(&kiosk, revoking), is_early(&stranger, enforcing)]
            .map(u64::from)
            .iter()
            .sum(),
        refused_stranger: stranger.failed.is_some(),
        revoked_after: kiosk.failed.map(|_| last_passed.saturating_duration_since(revoked)),
    })
}

/// Gives a client of the administrator, and the times before access was enforced, and before and after the revocation.
async fn secure(
    cluster: &mut Cluster,
    directory: &Path,
    [shop, kiosk]: [&watch::Sender<Option<Client>>; 2],
    narrator: &Narrator,
) -> Result<(Client, [Instant; 3]), CliError> {
    let certificates = Certificates::new(directory)?;
    for id in cluster.ids() {
        certificates.give_to(cluster, id);
        cluster.stop(id, PATIENCE).await?;
        cluster.start(id)?;
        cluster.wait_ready(id, PATIENCE).await?;
    }
    narrator.say("the nodes have restarted one after another, and take TLS");
    let admin = certificates.administrator(cluster).await?;
    admin.set_access(AccessMode::Reported, AuditLevel::Unspecified).await?;
    let grant = format!("APPEND:{BOUNDARY}");
    shop.send_replace(Some(certificates.user(cluster, "shop", &grant).await?.0));
    let (client, token) = certificates.user(cluster, "kiosk", &grant).await?;
    kiosk.send_replace(Some(client));
    sleep(STEP).await;
    narrator.say("shop and kiosk have tokens; access is enforced from now on");
    let enforcing = Instant::now();
    admin.set_access(AccessMode::Enforced, AuditLevel::Unspecified).await?;
    sleep(STEP).await;
    narrator.say("the kiosk was stolen: its token is revoked");
    let revoking = Instant::now();
    admin.revoke_token(token).await?;
    let revoked = Instant::now();
    // A program drops its receiver when it has been refused.
    let _ = tokio::time::timeout(Duration::from_secs(5), kiosk.closed()).await;
    sleep(STEP).await;
    Ok((admin, [enforcing, revoking, revoked]))
}
