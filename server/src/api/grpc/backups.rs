//! The service `Backups`.

use std::sync::Arc;

use futures::{StreamExt, stream::BoxStream};
use tidemark_proto::v1::{self, backups_server::Backups};
use tonic::{Request, Response, Status};

use super::{Services, reply};

#[tonic::async_trait]
impl Backups for Services {
    type TakeBackupStream = BoxStream<'static, Result<v1::TakeBackupResponse, Status>>;

    async fn take_backup(
        &self,
        request: Request<v1::TakeBackupRequest>,
    ) -> Result<Response<Self::TakeBackupStream>, Status> {
        let deadline = self.deadline(request.metadata());
        let backup = Arc::clone(&self.api).take_backup(request.get_ref(), deadline).await;
        let backup = backup.map_err(Status::from)?;
        Ok(Response::new(backup.map(|message| message.map_err(Status::from)).boxed()))
    }

    async fn begin_import(
        &self,
        request: Request<v1::BeginImportRequest>,
    ) -> Result<Response<v1::BeginImportResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.begin_import(request.into_inner(), deadline).await)
    }

    async fn import_rows(
        &self,
        request: Request<v1::ImportRowsRequest>,
    ) -> Result<Response<v1::ImportRowsResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.import_rows(request.into_inner(), deadline).await)
    }

    async fn finish_import(
        &self,
        request: Request<v1::FinishImportRequest>,
    ) -> Result<Response<v1::FinishImportResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.finish_import(request.into_inner(), deadline).await)
    }
}
