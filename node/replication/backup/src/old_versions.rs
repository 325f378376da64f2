//! Finds out whether a bucket keeps deleted objects, and with them erased keys.

use object_store::{GetOptions, ObjectStoreExt as _, ObjectStoreScheme};
use reckon_engine::engine::Predecessor;

use crate::error::BackupError;
use crate::repository::Folder;

const PROBES: &str = "probes";
const MARK: &str = "versioned";

/// Google and Azure can keep a deleted object for some days. The rights on objects do not show whether they do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SoftDeletion {
    Possible,
    /// The user has declared that no bucket of the store has it.
    Off,
}

impl Folder {
    /// Whether the bucket may keep the objects that were deleted, after some were read. A mark records that, because old
    /// versions stay after versioning is turned off. `probe` names the test object: Google limits the writes to one name.
    pub async fn keeps_old_versions(
        &self,
        probe: u64,
        predecessors: &[Predecessor],
        soft_deletion: SoftDeletion,
    ) -> Result<bool, BackupError> {
        let mut is_marked = self.is_marked().await?;
        for predecessor in predecessors {
            is_marked = is_marked || self.neighbour(&predecessor.cluster_id).is_marked().await?;
        }
        if is_marked {
            return Ok(true);
        }
        if self.has_versions() && self.keeps_probe(probe).await? {
            let mark = self.path.clone().join(MARK);
            return self.put(&mark, b"{}".to_vec()).await.map(|()| true);
        }
        Ok(self.may_delete_softly(soft_deletion))
    }

    /// Like [`Self::keeps_old_versions`], for the folder of another store, in which no test object may be written.
    pub(crate) async fn shows_old_versions(
        &self,
        soft_deletion: SoftDeletion,
    ) -> Result<bool, BackupError> {
        let has_versions =
            self.has_versions() && self.scheme() != Some(&ObjectStoreScheme::GoogleCloudStorage);
        Ok(has_versions || self.may_delete_softly(soft_deletion) || self.is_marked().await?)
    }

    fn scheme(&self) -> Option<&ObjectStoreScheme> {
        self.remote.as_deref().map(|(scheme, _url)| scheme)
    }

    fn may_delete_softly(&self, soft_deletion: SoftDeletion) -> bool {
        use ObjectStoreScheme::{GoogleCloudStorage, MicrosoftAzure};
        soft_deletion == SoftDeletion::Possible
            && matches!(self.scheme(), Some(GoogleCloudStorage | MicrosoftAzure))
    }

    async fn is_marked(&self) -> Result<bool, BackupError> {
        let mark = self.path.clone().join(MARK);
        let listed = self.objects.list_with_delimiter(Some(&self.path)).await;
        let listed = listed.map_err(BackupError::repository("the folder cannot be listed"))?;
        Ok(listed.objects.iter().any(|object| object.location == mark))
    }

    /// Version ids do not prove that old versions are kept, because Google gives one to every object.
    async fn keeps_probe(&self, probe: u64) -> Result<bool, BackupError> {
        let path = self.path.clone().join(PROBES).join(probe.to_string());
        let written = self.objects.put(&path, "{}".into()).await;
        let written =
            written.map_err(BackupError::repository(format!("{path} cannot be written")))?;
        self.delete(&path).await?;
        // A bucket with suspended versioning keeps its earlier versions.
        let Some(version) = written.version.filter(|id| id != "null") else { return Ok(true) };
        let options = GetOptions { version: Some(version), ..GetOptions::default() };
        // The read of a version needs a right of its own, so a refusal proves nothing.
        let read = self.objects.get_opts(&path, options).await;
        Ok(!matches!(read, Err(object_store::Error::NotFound { .. })))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use axum::Router;
    use http::{Method, StatusCode, Uri};
    use object_store::ClientOptions;
    use object_store::gcp::GoogleCloudStorageBuilder;

    use super::*;
    use crate::Repository;

    /// A bucket of Google that answers the read of an old version with this status.
    async fn start_bucket(old_version: StatusCode) -> Folder {
        let answer = move |method: Method, uri: Uri| async move {
            let reads_version = method == Method::GET && uri.query() == Some("generation=7");
            let headers = [
                ("x-goog-generation", "7"),
                ("etag", "tag"),
                ("last-modified", "Fri, 01 Jan 2027 00:00:00 GMT"),
            ];
            (if reads_version { old_version } else { StatusCode::OK }, headers, "{}")
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, Router::new().fallback(answer)).into_future());
        let key =
            r#"{"private_key":"","private_key_id":"","client_email":"","disable_oauth":true}"#;
        let bucket = GoogleCloudStorageBuilder::new()
            .with_bucket_name("bucket")
            .with_base_url(&url)
            .with_service_account_key(key)
            .with_skip_signature(true)
            .with_disable_bulk_delete(true)
            .with_client_options(ClientOptions::new().with_allow_http(true))
            .with_http_connector(crate::connection::Purpose::General);
        Repository::of(Arc::new(bucket.build().unwrap())).folder("store")
    }

    #[tokio::test]
    async fn finding_outlasts_the_version_ids() {
        let repository = Repository::of(Arc::new(object_store::memory::InMemory::new()));
        assert!(
            !repository
                .folder("store")
                .keeps_old_versions(1, &[], SoftDeletion::Off)
                .await
                .unwrap()
        );
        let folder = repository.folder("store");
        folder.note_version(Some("7"));
        assert!(folder.keeps_old_versions(2, &[], SoftDeletion::Off).await.unwrap());
        assert!(
            repository.folder("store").keeps_old_versions(3, &[], SoftDeletion::Off).await.unwrap()
        );
        let replaced = [Predecessor { cluster_id: "store".to_owned(), sealed_us: 0 }];
        let successor = repository.folder("successor");
        assert!(successor.keeps_old_versions(4, &replaced, SoftDeletion::Off).await.unwrap());
    }

    #[tokio::test]
    async fn soft_deletion_counts_until_declared_off() {
        for (url, is_possible) in [("gs://b/p", true), ("az://c/p", true), ("s3://b/p", false)] {
            let url = url::Url::parse(url).unwrap();
            let mut folder =
                Repository::of(Arc::new(object_store::memory::InMemory::new())).folder("store");
            folder.remote = Some(Arc::new((ObjectStoreScheme::parse(&url).unwrap().0, url)));
            for (declared, is_kept) in
                [(SoftDeletion::Possible, is_possible), (SoftDeletion::Off, false)]
            {
                assert_eq!(folder.keeps_old_versions(1, &[], declared).await.unwrap(), is_kept);
                assert_eq!(folder.shows_old_versions(declared).await.unwrap(), is_kept);
            }
        }
    }

    #[tokio::test]
    async fn generation_alone_is_no_versioning() {
        reckon_api::connect::tls::install_provider();
        for (old_version, is_kept) in
            [(StatusCode::NOT_FOUND, false), (StatusCode::OK, true), (StatusCode::FORBIDDEN, true)]
        {
            let folder = start_bucket(old_version).await;
            folder.get(&folder.lock_path()).await.unwrap();
            assert!(folder.has_versions());
            assert_eq!(folder.keeps_probe(1).await.unwrap(), is_kept, "{old_version}");
        }
    }
}
