//! Erasures, scrubs, and callers who look for addresses with whatever permissions they have.

use futures::future::try_join;
use tidemark_proto::v1::{self, Right};
use tokio::time::sleep;

use super::{
    Done, Shop,
    calls::{Call, PAGE, PAUSE, User, query},
};
use crate::whole_history::{
    Feature, Site,
    planted::Customer,
    record::{Command, Release, Step},
};

/// Covers the boundary under each of its names.
const SHOPS: &str = "shop*";
const CATALOG: &str = "tidemark_admin";

impl<S: Site> Shop<'_, S> {
    pub(super) async fn enforce_access(&mut self) -> Done {
        self.manager = self.user(&[Right::Manage], SHOPS).await?;
        self.administer(v1::SetAccessRequest { mode: v1::AccessMode::Enforced.into(), audit: 0 })
            .await
            .map(drop)
    }

    pub(super) async fn admit_guest(&self) -> Done {
        let guest = match self.within(0..8) {
            0 => self.user(&[Right::Append, Right::Manage], SHOPS).await?,
            1 => self.user(&[Right::Observe, Right::Operate], "").await?,
            2 => self.user(&[Right::Read], CATALOG).await?,
            3 => self.user(&[Right::Read, Right::Consume, Right::Manage], "other").await?,
            4 => self.user(&[Right::Subscribe, Right::Consume], SHOPS).await?,
            _ => self.manager.clone(),
        };
        self.look_around(&guest).await?;
        self.look(&guest, v1::TakeBackupRequest { boundary: self.boundary(), ..Default::default() }).await?;
        self.look(&guest, self.erasure(self.one_of(&self.customers))).await?;
        self.touch_all(Feature::Grants).await
    }

    /// None of these users may read the shop's events, or has the name of one of its readers.
    async fn user(&self, rights: &[Right], boundary: &str) -> Done<User> {
        let name = format!("user_{}", self.next_number());
        let grant = v1::Grant {
            rights: rights.iter().map(|right| (*right).into()).collect(),
            boundary: boundary.to_owned(),
            names: if rights.contains(&Right::Subscribe) { name.clone() } else { String::new() },
        };
        let user = Some(v1::User { name: name.clone(), grants: vec![grant], ..Default::default() });
        self.administer(v1::PutUserRequest { user }).await?;
        let issued = self.administer(v1::IssueTokenRequest { user: name, ..Default::default() }).await?;
        Ok(User { token: issued.secret, may_read: false })
    }

    async fn look<R: Call>(&self, user: &User, request: R) -> Done {
        if user.may_read {
            self.administer(request).await.map(drop)
        } else {
            self.ask(user, request).await.map(drop)
        }
    }

    /// Asks for everything that might quote an event.
    pub(super) async fn look_around(&self, user: &User) -> Done {
        macro_rules! look {
            ($($request:ident { $($field:ident: $value:expr),* }),*) => {$(
                self.look(user, v1::$request { boundary: self.boundary(), $($field: $value,)* ..Default::default() }).await?;
            )*};
        }
        let everybody = format!("{} exists", self.names.customer.stored(Release::Old));
        look!(
            GetEventsRequest { count: PAGE },
            ListScheduledRequest { count: PAGE },
            GetLatestByCriteriaRequest { text: everybody.clone() },
            ExplainQueryRequest { query: Some(query(everybody)) },
            ListEventTypesRequest {},
            ListSchemasRequest {},
            ListIndexesRequest { include_built_in: true },
            ListGroupsRequest {},
            ListSubscriptionsRequest {},
            ListHoldsRequest {},
            ListErasuresRequest {}
        );
        for group in &self.setup.groups {
            look!(ListParkedRequest { group: (*group).to_owned(), count: PAGE });
        }
        for v1::Event { write_id, .. } in self.read().await?.events.into_iter().filter(|_| self.chance(0.2)) {
            // The event may be gone by now.
            _ = self
                .ask(
                    user,
                    v1::GetWriteContextRequest { boundary: self.boundary(), write_id, ..Default::default() },
                )
                .await?;
        }
        self.look(user, v1::GetClusterInfoRequest::default()).await?;
        self.look(
            user,
            v1::GetEventsRequest { boundary: CATALOG.to_owned(), count: PAGE, ..Default::default() },
        )
        .await
    }

    /// In the names of one release.
    fn erasure(&self, customer: Customer) -> v1::EraseRequest {
        let release = self.one_of(&self.setup.releases);
        let address = self.names.address.stored(release);
        v1::EraseRequest {
            boundary: self.boundary(),
            query: Some(query(format!("{}=c-{customer}", self.names.customer.stored(release)))),
            fields: [address, "shares", "@metadata"].map(str::to_owned).into(),
            release: vec![address.to_owned()],
            ..Default::default()
        }
    }

    pub(super) async fn forget(&mut self) -> Done {
        let (place, successor) = (self.within(0..3) as usize, self.next_number());
        let customer = std::mem::replace(&mut self.customers[place], successor);
        let recorded = self.erase(customer, self.erasure(customer)).await?;
        // The backup may be older than a rename.
        let schemas = self
            .manage(v1::ListSchemasRequest { boundary: self.boundary(), ..Default::default() })
            .await?
            .schemas;
        if let Some(backup) = &mut self.backup {
            backup.erased_since.push((customer, v1::EraseRequest { schemas, ..recorded }));
        }
        if self.chance(0.2) {
            self.administer(v1::ScrubRequest::default()).await?;
        }
        if self.chance(0.5) { self.look_around(&self.admin).await } else { Ok(()) }
    }

    /// Confirms a dry run while other customers go on. Returns the request that replays the erasure.
    pub(super) async fn erase(
        &self,
        customer: Customer,
        request: v1::EraseRequest,
    ) -> Done<v1::EraseRequest> {
        self.list().await?;
        let plan = self.administer(request.clone()).await?;
        let (id, report) = (plan.erasure.unwrap_or_default().id, plan.report.unwrap_or_default());
        let request = v1::EraseRequest { id, confirm: true, ..request };
        let (result, ()) = try_join(self.ask(&self.admin, request.clone()), self.race()).await?;
        let replay = v1::EraseRequest { release_all: true, ..request };
        match result {
            Ok(_) => {}
            // Events have gone since the dry run.
            Err(error) if error.field() == Some("id") => _ = self.administer(replay.clone()).await?,
            Err(error) => return Err(format!("the erasure of customer {customer} is refused: {error}")),
        }
        self.record.note(Step::Erased {
            customer,
            had_address: !report.removed.is_empty(),
            kept: report.kept,
        });
        self.commanded(Command::Erase(customer), report.changed.unwrap_or_default().dropped_events).await?;
        Ok(v1::EraseRequest { confirm: false, ..replay })
    }

    /// Scrubs, and searches the files.
    pub(super) async fn scrub(&mut self) -> Done {
        let id = self.administer(v1::ScrubRequest::default()).await?.scrub_id;
        while self.administer(v1::GetClusterInfoRequest::default()).await?.scrub_finished < id {
            sleep(5 * PAUSE).await;
        }
        self.site.calm().await?;
        self.site.files()?.iter().for_each(|(name, content)| self.search(name, &self.admin, content));
        Ok(())
    }
}
