//! Lists objects, and finds the last record without listing all before it.

use futures::{
    Stream, TryStreamExt,
    future::{OptionFuture, join},
    stream,
};

use super::{Archive, Error, Result, record};

/// Each round of the search looks this many times as far ahead as it has come.
const GROWTH: u64 = 4;

impl Archive {
    /// At least the names in `folder` whose numbers are from `first` to `last`.
    pub(super) fn list(
        &self,
        folder: &'static str,
        first: u64,
        last: u64,
    ) -> impl Stream<Item = Result<String>> {
        let start = first.checked_sub(1).map(|before| format!("{folder}/{before:020}")).unwrap_or_default();
        let pages = stream::try_unfold(start, move |after| async move {
            // A writer may add objects as fast as they are listed.
            if record::split_name(folder, &after).is_some_and(|(number, _)| number > last) {
                return Ok::<_, Error>(None);
            }
            let page = self.page(folder, &after).await?;
            Ok(page.iter().max().cloned().map(|after| (stream::iter(page.into_iter().map(Ok)), after)))
        });
        pages.try_flatten()
    }

    /// The highest record on the first page that has one from `first` on.
    pub(super) async fn highest_on_page(&self, first: u64) -> Result<Option<u64>> {
        let mut after = record::name(first.saturating_sub(1));
        loop {
            let page = self.page(record::FOLDER, &after).await?;
            let names = page.iter().filter_map(|name| record::split_name(record::FOLDER, name));
            let highest = names.filter(|(_, rest)| rest.is_empty()).map(|(number, _)| number).max();
            match page.into_iter().max() {
                Some(last) if highest.is_none() => after = last,
                _ => return Ok(highest),
            }
        }
    }

    /// A number that was the last one during the call. The rounds grow with the logarithm of its distance from `recent`.
    pub(super) async fn last_number(&self, recent: u64) -> Result<u64> {
        let start = match self.highest_on_page(recent).await? {
            None if recent > 0 => self.highest_on_page(0).await?,
            found => found,
        };
        let start = start.ok_or(Error::Empty)?;
        let (mut last, mut absent) = (start, u64::MAX);
        while last < absent - 1 {
            let far = last + (last - start).saturating_mul(GROWTH).min((absent - last) / 2);
            let ahead = OptionFuture::from((far > last + 1).then(|| self.highest_on_page(far)));
            let (next, ahead) = join(self.highest_on_page(last + 1), ahead).await;
            let Some(next) = next? else { break };
            last = next;
            match ahead.transpose()? {
                Some(Some(found)) => last = last.max(found),
                Some(None) => absent = far,
                None => {}
            }
        }
        Ok(last)
    }
}
