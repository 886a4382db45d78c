//! The [`Client`] calls for leases.

use tidemark_proto::v1;

use crate::client::Client;
use crate::error::Error;
use crate::pages::all_pages;

impl Client {
    /// Returns every lease that has not expired, with its holder.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn list_leases(&self) -> Result<Vec<v1::Lease>, Error> {
        let ask = |request| async move { self.call(&request).await };
        Ok(all_pages(v1::ListLeasesRequest::default(), ask).await?.leases)
    }
}
