//! Joins the pages of a list.

use tidemark_proto::v1;

use crate::error::Error;

/// The `count` that asks for as much as fits into a page.
pub(crate) const FULL_PAGE: u32 = u32::MAX;

/// A request whose answer comes in pages.
pub(crate) trait Paged: Clone {
    type Page;

    fn count(&mut self) -> &mut u32;

    /// Moves the place of the next page out of `page` into the request; whether there is one.
    fn turn(&mut self, page: &mut Self::Page) -> bool;

    /// Adds the items of `page`, and the place of the next one. Everything else stays as the first page had it.
    fn join(all: &mut Self::Page, page: Self::Page);
}

/// All pages as one answer; only one page if the request has a `count`.
pub(crate) async fn all_pages<R: Paged, F>(mut request: R, ask: impl Fn(R) -> F) -> Result<R::Page, Error>
where
    F: Future<Output = Result<R::Page, Error>>,
{
    if *request.count() > 0 {
        return ask(request).await;
    }
    *request.count() = FULL_PAGE;
    let mut all = ask(request.clone()).await?;
    while request.turn(&mut all) {
        R::join(&mut all, ask(request.clone()).await?);
    }
    Ok(all)
}

fn is_set<T: Default + PartialEq>(place: &T) -> bool {
    *place != T::default()
}

macro_rules! paged {
    ($request:ident.$from:ident, $page:ident.$next:ident, $($items:ident),+) => {
        impl Paged for v1::$request {
            type Page = v1::$page;

            fn count(&mut self) -> &mut u32 {
                &mut self.count
            }

            fn turn(&mut self, page: &mut Self::Page) -> bool {
                self.$from = std::mem::take(&mut page.$next);
                is_set(&self.$from)
            }

            fn join(all: &mut Self::Page, page: Self::Page) {
                $(all.$items.extend(page.$items);)+
                all.$next = page.$next;
            }
        }
    };
}

paged!(ListSchemasRequest.from_index, ListSchemasResponse.next_index, schemas);
paged!(ListBoundariesRequest.from_name, ListBoundariesResponse.next_name, boundaries);
paged!(ListErasuresRequest.from_id, ListErasuresResponse.next_id, erasures);
paged!(ListIndexesRequest.from_name, ListIndexesResponse.next_name, indexes);
paged!(ListLeasesRequest.from_token, ListLeasesResponse.next_token, leases);
paged!(ListSubscriptionsRequest.from_token, ListSubscriptionsResponse.next_token, subscriptions, unanswered);
paged!(GetLatestByCriteriaRequest.from_index, GetLatestByCriteriaResponse.next_index, results);
paged!(GetWriteContextRequest.from_index, GetWriteContextResponse.next_index, observations, erased_fields);
paged!(ExplainQueryRequest.from_index, ExplainQueryResponse.next_index, plans);
paged!(ListUsersRequest.from_name, ListUsersResponse.next_name, users);
paged!(ListRolesRequest.from_name, ListRolesResponse.next_name, roles);
