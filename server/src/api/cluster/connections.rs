//! Lists the client connections of this node, with the lag of their subscriptions.

use std::collections::BTreeMap;

use tidemark_proto::{ApiError, v1};

use crate::api::Api;

impl Api {
    pub(super) async fn connections_here(
        &self,
        request: v1::ListConnectionsRequest,
    ) -> Result<v1::ListConnectionsResponse, ApiError> {
        let subscriptions =
            BTreeMap::from_iter(self.local_subscriptions().await?.into_iter().map(|one| (one.id, one)));
        let connections = self.access.list_connections(request.from_id).map(|mut connection| {
            for reader in &mut connection.readers {
                if let Some(one) = subscriptions.get(&reader.subscription_id) {
                    (reader.lag_events, reader.lag_ms, reader.lag_is_exact) =
                        (one.lag_events, one.lag_ms, one.lag_is_exact);
                }
            }
            connection
        });
        let (connections, next) = self.for_member(self.full_page(request.count)).take(connections);
        Ok(v1::ListConnectionsResponse { connections, next_id: next.map_or(0, |next| next.id) })
    }
}
