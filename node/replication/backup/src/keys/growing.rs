//! The pages with the new keys of an increment. Each request before an increment adds to the loss in a disaster. So the
//! write of a page has three steps, and the first and the last run beside other requests of the upload.

use std::collections::BTreeMap;
use std::ops::Range;

use futures::future::try_join_all;
use futures::try_join;
use reckon_base::limits;
use reckon_engine::engine::keys::KEY_PAGE_KEYS;

use super::pages::OwnPage;
use super::versions::{FoundTable, Version};
use super::{KeySource, update_all};
use crate::error::BackupError;
use crate::job::Job;
use crate::repository::Folder;

/// The last pages of a table, as one writer knows them.
#[derive(Debug)]
pub struct GrowingPages {
    folder: Folder,
    source: KeySource,
    /// The newest versions of the pages that are about to be written.
    examined: BTreeMap<u64, Option<FoundTable>>,
    written: BTreeMap<u64, OwnPage>,
}

impl GrowingPages {
    pub const fn new(folder: Folder, source: KeySource) -> Self {
        Self { folder, source, examined: BTreeMap::new(), written: BTreeMap::new() }
    }

    /// Reads the last pages that lack keys of the store. `saved`: the number of keys that the table certainly has.
    pub async fn examine(&mut self, saved: u64) -> Result<(), BackupError> {
        let pages = self.pages_after(saved).rev().take(limits::KEY_PAGES_IN_FLIGHT_MAX);
        let own = &*self;
        let reading = pages.map(|page| async move { Ok((page, own.newest(page, saved).await?)) });
        self.examined = update_all(reading).await?.into_iter().collect();
        Ok(())
    }

    /// Afterwards the table has the keys with these numbers. [`Self::confirm`] must follow.
    pub async fn write(&mut self, keys: Range<u64>, job: &Job) -> Result<(), BackupError> {
        let Self { folder, source, examined, .. } = self;
        let (folder, source) = (&*folder, &*source);
        let writing = (keys.start / KEY_PAGE_KEYS..keys.end.div_ceil(KEY_PAGE_KEYS)).map(|page| {
            let examined = examined.remove(&page);
            async move {
                job.check()?;
                match examined {
                    Some(newest) => Ok(Some((page, folder.put_page(source, page, newest).await?))),
                    None => folder.write_page(source, page).await.map(|()| None),
                }
            }
        });
        self.written = update_all(writing).await?.into_iter().flatten().collect();
        Ok(())
    }

    /// Reads the written pages back, and deletes their earlier versions.
    pub async fn confirm(&self) -> Result<(), BackupError> {
        let lineage = self.source.lineage;
        let confirming = self.written.iter().map(|(page, own)| self.confirm_page(*page, own));
        let (_, erased) =
            try_join!(update_all(confirming), self.folder.erased_names(lineage.generation))?;
        for (page, own) in &self.written {
            erased.erase_in(&self.folder.page(lineage, *page), &own.table).await?;
        }
        Ok(())
    }

    /// Completes the last pages of so many keys. An earlier writer may have stopped before it confirmed them.
    pub async fn repair(&mut self, saved: u64) -> Result<(), BackupError> {
        self.examined.clear();
        let pages = (0..saved.div_ceil(KEY_PAGE_KEYS)).rev().take(limits::KEY_PAGES_IN_FLIGHT_MAX);
        update_all(pages.map(|page| self.folder.write_page(&self.source, page))).await.map(drop)
    }

    fn pages_after(&self, saved: u64) -> Range<u64> {
        let keys = self.source.reader.keys();
        if keys.count() > saved { saved / KEY_PAGE_KEYS..keys.pages() } else { 0..0 }
    }

    /// Needs one request, unless another writer has changed the page.
    async fn newest(&self, page: u64, saved: u64) -> Result<Option<FoundTable>, BackupError> {
        let versions = self.folder.page(self.source.lineage, page);
        let known = self.written.get(&page);
        let is_expected = known.is_some() || page * KEY_PAGE_KEYS >= saved;
        if is_expected && versions.list().await?.pop_last() == known.map(|own| own.version) {
            return Ok(known.map(|own| (own.version, Ok(own.table.clone()))));
        }
        versions.newest().await
    }

    async fn confirm_page(&self, page: u64, own: &OwnPage) -> Result<(), BackupError> {
        let versions = self.folder.page(self.source.lineage, page);
        let path = versions.path_of(own.version);
        let (mut listed, contents) = try_join!(versions.list(), self.folder.get(&path))?;
        let newest = listed.pop_last();
        let is_newest = newest == Some(own.version);
        if newest < Some(own.version)
            || (is_newest && contents.is_none_or(|it| it != own.table.encode()))
        {
            // The increment may exist already, so an error would leave a point without its keys.
            return self.folder.write_page(&self.source, page).await;
        }
        // The last number of a version stands for its erasures. Only a deletion that erases keys must be checked.
        let has_same_erasures = |earlier: &Version| earlier.2 == own.version.2;
        if !(is_newest && listed.iter().all(has_same_erasures)) {
            return self.folder.confirm_page(&versions, own).await;
        }
        let paths: Vec<_> = listed.into_iter().map(|it| versions.path_of(it)).collect();
        try_join_all(paths.iter().map(|path| self.folder.delete(path))).await.map(drop)
    }
}
