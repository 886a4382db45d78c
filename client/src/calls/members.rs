//! Calls that are about one member. Any node forwards them.

use tidemark_proto::v1;

use crate::client::Client;
use crate::error::Error;

impl Client {
    /// Takes a member out of service, or undoes that. Repeat it until `waiting_for` is empty.
    ///
    /// # Errors
    /// The member is unknown or down, or the others would be no majority.
    pub async fn drain(&self, request: v1::DrainRequest) -> Result<v1::DrainResponse, Error> {
        self.call(&request).await
    }

    /// Lists all client connections of a member.
    ///
    /// # Errors
    /// The member is unknown or down.
    pub async fn list_connections(&self, node_id: u64) -> Result<Vec<v1::ClientConnection>, Error> {
        let (mut request, mut all) =
            (v1::ListConnectionsRequest { node_id, ..Default::default() }, Vec::new());
        loop {
            let page = self.call(&request).await?;
            all.extend(page.connections);
            if page.next_id == 0 {
                return Ok(all);
            }
            request.from_id = page.next_id;
        }
    }

    /// Returns the configuration, metrics, recent log and threads of a member.
    ///
    /// # Errors
    /// The member is unknown or down.
    pub async fn diagnostics(&self, node_id: u64) -> Result<v1::GetDiagnosticsResponse, Error> {
        self.call(&v1::GetDiagnosticsRequest { node_id }).await
    }
}
