//! Finds out whether a bucket keeps deleted objects, and with them erased keys.

use object_store::{GetOptions, ObjectStoreExt as _};

use crate::error::BackupError;
use crate::repository::Folder;

const PROBES: &str = "probes";
const MARK: &str = "versioned";

impl Folder {
    /// Whether the bucket may keep the objects that were deleted, after some were read. A mark records that, because old
    /// versions stay after versioning is turned off. `probe` names the test object: Google limits the writes to one name.
    pub async fn keeps_old_versions(&self, probe: u64) -> Result<bool, BackupError> {
        let mark = self.path.clone().join(MARK);
        let listed = self.objects.list_with_delimiter(Some(&self.path)).await;
        let listed = listed.map_err(BackupError::repository("the folder cannot be listed"))?;
        if listed.objects.iter().any(|object| object.location == mark) {
            return Ok(true);
        }
        let is_kept = self.has_versions() && self.keeps_probe(probe).await?;
        if is_kept {
            let written = self.objects.put(&mark, "{}".into()).await;
            written.map_err(BackupError::repository(format!("{mark} cannot be written")))?;
        }
        Ok(is_kept)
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
        assert!(!repository.folder("store").keeps_old_versions(1).await.unwrap());
        let folder = repository.folder("store");
        folder.note_version(Some("7"));
        assert!(folder.keeps_old_versions(2).await.unwrap());
        assert!(repository.folder("store").keeps_old_versions(3).await.unwrap());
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
