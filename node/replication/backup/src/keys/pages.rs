//! The table of a lineage, in pages. An erasure replaces one page, and a backup writes only the pages that changed.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::path::Path;
use reckon_base::limits;
use reckon_engine::engine::keys::KeyTable;
use tokio::time::{Instant, sleep};

use super::versions::{FoundTable, Version, Versions, parse_name};
use super::{KeySource, update_all};
use crate::digest;
use crate::error::BackupError;
use crate::job::Job;
use crate::owner::Lineage;
use crate::repository::Folder;

const PAGES: &str = "key-pages";

/// The version of a page that has the keys of the store.
#[derive(Debug)]
pub(super) struct OwnPage {
    pub version: Version,
    pub table: KeyTable,
    /// Whether it was just written.
    is_new: bool,
}

impl Folder {
    /// Writes each page that differs from the store. Afterwards the table has every live key of the store.
    pub(crate) async fn write_pages(
        &self,
        source: &KeySource,
        job: &Job,
    ) -> Result<(), BackupError> {
        let writing = stream::iter(0..source.reader.keys().pages()).map(|page| async move {
            job.check()?;
            self.write_page(source, page).await
        });
        writing.buffer_unordered(limits::KEY_PAGES_IN_FLIGHT_MAX).try_collect().await
    }

    /// Writes the pages with an erasure or a rewrap after the revision `done`. Without it, the names of the pages say
    /// which ones are outdated.
    pub(crate) async fn update_pages(
        &self,
        source: &KeySource,
        done: Option<u64>,
    ) -> Result<(), BackupError> {
        let mut due = source.reader.changed_key_pages(done.map_or(0, |done| done + 1))?;
        if done.is_none() {
            let listed = self.list_pages(source.lineage).await?;
            let last = listed.iter().filter_map(|(page, it)| Some((*it.last()?, *page))).max();
            if let Some((version, page)) = last {
                // Shows whether the bucket had versions at the last change, also if no page is due.
                self.has(&self.page(source.lineage, page).path_of(version)).await?;
            }
            for (page, versions) in listed.iter().filter(|(_, versions)| versions.len() == 1) {
                let &(_, revision, number) = versions.first().expect("there is one");
                if due.get(page).is_some_and(|changed| revision >= *changed)
                    && number == fingerprint(&source.reader.key_page(*page)?)
                {
                    due.remove(page);
                }
            }
        }
        update_all(due.into_keys().map(|page| self.write_page(source, page))).await.map(drop)
    }

    pub(super) async fn write_page(
        &self,
        source: &KeySource,
        page: u64,
    ) -> Result<(), BackupError> {
        let versions = self.page(source.lineage, page);
        let own = self.put_page(source, page, versions.newest().await?).await?;
        self.confirm_page(&versions, &own).await?;
        if !own.is_new {
            return Ok(());
        }
        self.erased_names(source.lineage.generation).await?.erase_in(&versions, &own.table).await
    }

    /// Writes the page of the store, unless the newest version has the same keys.
    pub(super) async fn put_page(
        &self,
        source: &KeySource,
        page: u64,
        newest: Option<FoundTable>,
    ) -> Result<OwnPage, BackupError> {
        let mut own = self
            .page_since(source, page, newest.as_ref().map_or(0, |(version, _)| version.1))
            .await?;
        let conflicts = |own: &KeyTable, found: &Version, table: &KeyTable| {
            table.keys != own.keys && (found.1 >= own.revision() || !own.continues(table))
        };
        // A replaced store must still be able to upload the events that its promotion has lost.
        if let Some((found, Ok(table))) = &newest
            && conflicts(&own, found, table)
            && self.replacement().await?.is_some()
        {
            own.inherit_changes(table);
        }
        let mut version = (source.lineage.epoch, own.revision(), fingerprint(&own));
        match newest {
            Some((found, Ok(table))) if table.keys == own.keys => {
                return Ok(OwnPage { version: found, table, is_new: false });
            }
            Some((found, Ok(table))) if conflicts(&own, &found, &table) => {
                return Err(self.other_history("keys"));
            }
            Some((found, Err(error))) => {
                tracing::warn!(%error, page, "a damaged page of the key table is replaced");
                version = version.max((found.0, found.1, found.2 + 1));
            }
            _ => {}
        }
        self.put(&self.page(source.lineage, page).path_of(version), own.encode().into()).await?;
        Ok(OwnPage { version, table: own, is_new: true })
    }

    /// Reads a new page back, and deletes its earlier versions.
    pub(super) async fn confirm_page(
        &self,
        versions: &Versions<'_>,
        own: &OwnPage,
    ) -> Result<(), BackupError> {
        if !own.is_new {
            return versions.supersede(own.version, &own.table).await;
        }
        let (written, table) = versions.read_back(own.version).await?;
        if !table.continues(&own.table) {
            return Err(self.other_history("keys"));
        }
        versions.supersede(written, &table).await
    }

    /// A page of the store at this revision or a later one. Another member may have applied more of the log.
    async fn page_since(
        &self,
        source: &KeySource,
        page: u64,
        revision: u64,
    ) -> Result<KeyTable, BackupError> {
        let give_up = Instant::now() + limits::KEY_CATCH_UP_MAX;
        while source.reader.keys().revision() < revision {
            if Instant::now() >= give_up {
                return Err(self.other_history("keys, or this member lags"));
            }
            sleep(limits::ERASURE_POLL_INTERVAL).await;
        }
        Ok(source.reader.key_page(page)?)
    }

    pub(super) fn page(&self, lineage: Lineage, page: u64) -> Versions<'_> {
        Versions { folder: self, path: self.pages_path(lineage).join(format!("{page:06}")) }
    }

    /// The versions of each page of a lineage.
    pub(super) async fn list_pages(
        &self,
        lineage: Lineage,
    ) -> Result<BTreeMap<u64, BTreeSet<Version>>, BackupError> {
        let mut pages: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        let mut listing = self.objects.list(Some(&self.pages_path(lineage)));
        while let Some(object) = listing.try_next().await.map_err(not_listed)? {
            let mut parts = object.location.as_ref().rsplit('/');
            let version = parts.next().and_then(parse_name);
            if let Some((version, page)) =
                version.zip(parts.next().and_then(|page| page.parse().ok()))
            {
                pages.entry(page).or_default().insert(version);
            }
        }
        Ok(pages)
    }

    /// The lineages that have a table.
    pub(super) async fn list_lineages(&self) -> Result<Vec<Lineage>, BackupError> {
        let listed = self.objects.list_with_delimiter(Some(&self.path.clone().join(PAGES))).await;
        let lineage = |path: &Path| {
            let (generation, epoch) = path.filename()?.split_once('-')?;
            Some(Lineage { generation: generation.parse().ok()?, epoch: epoch.parse().ok()? })
        };
        Ok(listed.map_err(not_listed)?.common_prefixes.iter().filter_map(lineage).collect())
    }

    fn pages_path(&self, Lineage { generation, epoch }: Lineage) -> Path {
        self.path.clone().join(PAGES).join(format!("{generation:04}-{epoch:06}"))
    }
}

/// The last number in the name of a page: it stands for the erasures and master keys. The revision alone would not
/// tell a page from that of another history, such as that of a volume before it was rolled back.
fn fingerprint(page: &KeyTable) -> u64 {
    let erased = page.keys.iter().filter(|key| key.is_erased()).flat_map(|key| key.id.0);
    let masters = page.masters().into_iter().flat_map(|master| master.0);
    let digest = digest::of(&erased.chain(masters).collect::<Vec<_>>());
    digest[..5].iter().fold(0, |number, byte| (number << 8) | u64::from(*byte))
}

fn not_listed(error: object_store::Error) -> BackupError {
    BackupError::repository("the key tables cannot be listed")(error)
}
