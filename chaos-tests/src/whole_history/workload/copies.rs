//! The history goes on in a copy of the state: from a snapshot, an export or a backup.

use tidemark_cli::ImportContent;
use tidemark_proto::{ApiError, v1};
use tokio::time::sleep;

use super::{Done, Setup, Shop, calls::PAUSE};
use crate::whole_history::{
    Feature, Site,
    planted::Customer,
    record::{Command, Step},
};

/// Few enough for the smallest log segment.
const ROWS_PER_REQUEST: usize = 16;

type Erasures = Vec<(Customer, v1::EraseRequest)>;

pub(super) struct Backup {
    file: Vec<u8>,
    setup: Setup,
    pub erased_since: Erasures,
}

impl<S: Site> Shop<'_, S> {
    pub(super) async fn send_snapshot(&mut self) -> Done {
        if self.site.send_snapshot().await? { self.touch_all(Feature::Snapshots).await } else { Ok(()) }
    }

    /// Exports the boundary, imports it under another name, and deletes the original.
    pub(super) async fn transfer(&mut self) -> Done {
        let (old, new) = (self.boundary(), format!("shop_{}", self.next_number()));
        let file = self.copy(v1::TakeBackupRequest { boundary: old.clone(), ..Default::default() }).await?;
        let ImportContent { definition, rows, indexes, finish, left_out, .. } =
            ImportContent::of(&file, &old, &new).map_err(|error| format!("export: {error}"))?;
        self.setup.boundary = new;
        let begun = self.administer(v1::BeginImportRequest { definition: Some(definition) }).await?;
        let (incarnation, last_event_id) =
            (begun.boundary.unwrap_or_default().incarnation, finish.last_event_id);
        for rows in rows.chunks(ROWS_PER_REQUEST).map(Vec::from) {
            self.administer(v1::ImportRowsRequest {
                boundary: self.boundary(),
                incarnation,
                last_event_id,
                rows,
            })
            .await?;
        }
        for index in indexes {
            self.manage(v1::CreateIndexRequest { boundary: self.boundary(), definition: Some(index) })
                .await?;
        }
        while self.administer(v1::FinishImportRequest { incarnation, ..finish.clone() }).await?.wait_ms > 0 {
            sleep(PAUSE).await;
        }
        match self.ask(&self.manager, v1::DeleteBoundaryRequest { name: old }).await? {
            Ok(_) | Err(ApiError::BoundaryUnknown { .. }) => {
                self.commanded(Command::Transfer, left_out).await
            }
            Err(error) => Err(format!("the exported boundary cannot be deleted: {error}")),
        }
    }

    pub(super) async fn back_up_or_restore(&mut self) -> Done {
        if self.backup.is_none() {
            return self.back_up().await;
        }
        let undone = self.go_back(async |site, file| site.restore(file).await).await?;
        self.replay(undone).await
    }

    pub(super) async fn back_up(&mut self) -> Done {
        let file = self.copy(v1::TakeBackupRequest { credentials: true, ..Default::default() }).await?;
        self.backup = Some(Backup { file, setup: self.setup.clone(), erased_since: Vec::new() });
        self.record.note(Step::BackedUp);
        Ok(())
    }

    /// `replace` brings the state of the backup back. Returns the erasures that this undoes.
    pub(super) async fn go_back(
        &mut self,
        replace: impl AsyncFnOnce(&mut S, &[u8]) -> Done,
    ) -> Done<Erasures> {
        let Backup { file, setup, erased_since } = self.backup.take().ok_or("there is no backup")?;
        self.list().await?;
        replace(self.site, &file).await?;
        self.setup = setup;
        let ancestor = self.administer(v1::GetServerInfoRequest {}).await?.ancestors.pop();
        let last_event_id =
            ancestor.ok_or("a restored cluster names no ancestor")?.last_event_id.cast_signed();
        self.record.note(Step::Restored { last_event_id });
        Ok(erased_since)
    }

    pub(super) async fn replay(&self, erasures: Erasures) -> Done {
        for (customer, request) in erasures {
            self.erase(customer, v1::EraseRequest { boundary: self.boundary(), ..request }).await?;
        }
        Ok(())
    }

    async fn copy(&self, request: v1::TakeBackupRequest) -> Done<Vec<u8>> {
        self.list().await?;
        self.insist(&self.admin, request).await?.map_err(|error| format!("a backup is refused: {error}"))
    }
}
