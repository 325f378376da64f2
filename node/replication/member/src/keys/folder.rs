//! Loads the master keys from a folder, and again when its files change. A file that cannot be loaded is reported but
//! does not stop the node, which still serves plain streams and takes part in Raft.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reckon_api::text;
use reckon_backup::digest;
use reckon_base::metrics::Metrics;
use reckon_base::offload::Offload;
use reckon_base::{environment, limits};
use reckon_engine::encryption::{MasterKey, MasterKeyId, MasterKeys, SECRET_BYTES};
use tokio_util::sync::CancellationToken;

use super::kms::{Kms, KmsError};
use crate::node::Node;

/// The operator mounts the Secret with the master keys here.
const DEFAULT_FOLDER: &str = "/var/run/reckon/master-keys";

/// Loads the master keys into the keyring of the node until the node stops. Returns after the first attempt.
pub async fn watch(configured: &Path, node: &Node, metrics: &Metrics) {
    let Some(folder) = find(configured) else { return };
    let attempted = CancellationToken::new();
    let first = attempted.clone();
    super::spawn_task("master-keys", node, metrics, move |node, _metrics| {
        reload(folder.clone(), node, attempted.clone())
    });
    // The task continues if AWS KMS is slower.
    let _ = tokio::time::timeout(limits::KMS_TIMEOUT, first.cancelled()).await;
}

/// Gives a node for development a folder of master keys in its data folder, unless it has another one. Generates the
/// first key.
pub fn provide_for_development(configured: &mut PathBuf, data_dir: &Path) -> io::Result<()> {
    if find(configured).is_some() {
        return Ok(());
    }
    let folder = data_dir.join("master-keys");
    fs::create_dir_all(&folder)?;
    if list_files(&folder)?.is_empty() {
        let mut secret = [0; SECRET_BYTES];
        environment::fill_random(&mut secret);
        let (new, path) = (folder.join(".new"), folder.join("key-1"));
        let mut file =
            File::options().write(true).create(true).truncate(true).mode(0o600).open(&new)?;
        writeln!(file, "{}", digest::hex(&secret))?;
        file.sync_all()?;
        fs::rename(&new, &path)?;
        File::open(&folder)?.sync_all()?;
        File::open(data_dir)?.sync_all()?;
        tracing::info!(path = %path.display(), "a master key for encrypted streams was generated");
    }
    *configured = folder;
    Ok(())
}

/// The result of the last read of the folder.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Files {
    pub names: BTreeMap<MasterKeyId, String>,
    pub problems: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
enum LoadError {
    #[error(transparent)]
    Read(#[from] io::Error),
    #[error("it has {0} bytes; a master key must have 32, raw, in hexadecimal digits or in base64")]
    Invalid(usize),
    #[error(transparent)]
    Kms(#[from] KmsError),
}

#[derive(Clone)]
struct Loaded {
    name: String,
    /// The digest of the file. An unchanged file is not sent to AWS KMS again.
    contents: [u8; digest::BYTES],
    key: MasterKey,
}

fn find(configured: &Path) -> Option<PathBuf> {
    if !configured.as_os_str().is_empty() {
        return Some(configured.to_owned());
    }
    Path::new(DEFAULT_FOLDER).exists().then(|| PathBuf::from(DEFAULT_FOLDER))
}

async fn reload(folder: PathBuf, node: Node, attempted: CancellationToken) {
    let (kms, mut loaded) = (Kms::from_environment(), Vec::new());
    loop {
        let problems = load_folder(&folder, &mut loaded, &kms, &node.environment().offload).await;
        let wait =
            if problems.is_empty() { limits::KEYS_LOOK_INTERVAL } else { limits::KEYS_RETRY_DELAY };
        publish(&node, &loaded, problems);
        attempted.cancel();
        tokio::time::sleep(wait).await;
    }
}

fn publish(node: &Node, loaded: &[Loaded], problems: Vec<String>) {
    let names = loaded.iter().map(|file| (file.key.id(), file.name.clone())).collect();
    let new = Files { names, problems };
    let mut files = node.keys().files.lock();
    if *files != new {
        tracing::info!(files = ?new.names.values(), "the master keys were read");
        for problem in &new.problems {
            tracing::warn!(%problem, "a master key cannot be loaded");
        }
        let masters = MasterKeys::new(loaded.iter().map(|file| file.key.clone()).collect());
        node.environment().keyring.set_master_keys(masters);
        *files = new;
    }
}

/// Updates `loaded`, and returns the problems. A file with a problem keeps the key that it had before.
async fn load_folder(
    folder: &Path,
    loaded: &mut Vec<Loaded>,
    kms: &Kms,
    offload: &Offload,
) -> Vec<String> {
    let listed = folder.to_owned();
    let names = match offload.run(move || list_files(&listed)).await {
        Ok(names) => names,
        Err(error) => return vec![format!("{}: {error}", folder.display())],
    };
    let (before, mut problems) = (std::mem::take(loaded), Vec::new());
    for name in names {
        let known = before.iter().find(|file| file.name == name);
        match load_file(folder, &name, known, kms, offload).await {
            Ok(file) => loaded.push(file),
            Err(error) => {
                problems.push(format!("{}: {error}", folder.join(&name).display()));
                loaded.extend(known.cloned());
            }
        }
    }
    problems
}

async fn load_file(
    folder: &Path,
    name: &str,
    known: Option<&Loaded>,
    kms: &Kms,
    offload: &Offload,
) -> Result<Loaded, LoadError> {
    let path = folder.join(name);
    let is_encrypted = path.extension().is_some_and(|extension| extension == "aws-kms");
    let mut bytes = offload.run(move || read_file(&path)).await?;
    let contents = digest::of(&bytes);
    if let Some(known) = known.filter(|known| known.contents == contents) {
        return Ok(known.clone());
    }
    if is_encrypted {
        let ciphertext =
            compact_text(&bytes).and_then(|text| STANDARD.decode(text).ok()).unwrap_or(bytes);
        bytes = kms.decrypt(&ciphertext).await?;
    }
    let secret = parse_secret(&bytes).ok_or(LoadError::Invalid(bytes.len()))?;
    Ok(Loaded { name: name.to_owned(), contents, key: MasterKey::new(&secret) })
}

/// The names of the files in natural order, without those that start with a dot.
fn list_files(folder: &Path) -> io::Result<Vec<String>> {
    let (mut names, maximum) = (Vec::new(), limits::MASTER_KEY_FILES_MAX);
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if !name.starts_with('.') && !entry.path().is_dir() {
            names.push(name);
        }
        if names.len() > maximum {
            return Err(io::Error::other(format!("it has more than {maximum} files")));
        }
    }
    names.sort_by_cached_key(|name| (pad_numbers(name), name.clone()));
    Ok(names)
}

/// Gives all numbers in a name the same length, so that they sort by value.
fn pad_numbers(name: &str) -> Vec<u8> {
    const DIGITS: usize = 32;
    let mut padded = Vec::new();
    for part in name.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit()) {
        if part[0].is_ascii_digit() {
            padded.resize(padded.len() + DIGITS.saturating_sub(part.len()), b'0');
        }
        padded.extend_from_slice(part);
    }
    padded
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let (mut bytes, maximum) = (Vec::new(), limits::MASTER_KEY_FILE_BYTES_MAX);
    File::open(path)?.take(maximum + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > maximum {
        return Err(io::Error::other(format!("it has more than {maximum} bytes")));
    }
    Ok(bytes)
}

fn parse_secret(bytes: &[u8]) -> Option<[u8; SECRET_BYTES]> {
    if let Ok(raw) = <[u8; SECRET_BYTES]>::try_from(bytes) {
        return Some(raw);
    }
    let text = compact_text(bytes)?;
    digest::parse(&text.to_ascii_lowercase())
        .or_else(|| STANDARD.decode(&text).ok()?.try_into().ok())
}

/// The text of a file without white space.
fn compact_text(bytes: &[u8]) -> Option<String> {
    Some(text::read(bytes).ok()?.split_whitespace().collect())
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    const SECRET: [u8; SECRET_BYTES] = [0xab; SECRET_BYTES];

    fn encodings() -> [Vec<u8>; 4] {
        let windows = format!("\u{feff}{}\r\n", "AB".repeat(SECRET_BYTES));
        [
            SECRET.to_vec(),
            digest::hex(&SECRET).into_bytes(),
            format!("{}\n", STANDARD.encode(SECRET)).into_bytes(),
            windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        ]
    }

    #[test]
    fn every_encoding_gives_the_same_key() {
        for bytes in encodings() {
            assert_eq!(parse_secret(&bytes), Some(SECRET));
            assert_eq!(parse_secret(&bytes[..20]), None);
        }
    }

    #[test]
    fn fuzzed_files_cause_no_panic() {
        let mut random = StdRng::seed_from_u64(1);
        for mut bytes in encodings().into_iter().cycle().take(2_000) {
            let at = random.random_range(0..bytes.len());
            bytes[at] = random.random();
            bytes.truncate(random.random_range(0..2 * bytes.len()));
            assert!(parse_secret(&bytes).is_none() || bytes.len() >= SECRET_BYTES);
        }
    }

    #[tokio::test]
    async fn damaged_file_keeps_its_key_and_order() {
        let folder = tempfile::TempDir::new().unwrap();
        let (path, kms, offload, mut loaded) =
            (folder.path(), Kms::default(), Offload::inline(), Vec::new());
        for name in ["key-10", "key-9", ".hidden"] {
            fs::write(path.join(name), SECRET).unwrap();
        }
        assert!(load_folder(path, &mut loaded, &kms, &offload).await.is_empty());
        fs::write(path.join("key-10"), "short").unwrap();
        let problems = load_folder(path, &mut loaded, &kms, &offload).await;
        assert!(problems[0].contains("key-10: it has 5 bytes"), "{problems:?}");
        let names: Vec<_> = loaded.iter().map(|file| file.name.as_str()).collect();
        assert_eq!(names, ["key-9", "key-10"]);
    }
}
