//! The list of stores in a file, for a gateway without Kubernetes.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};

use reckon_api::v1;
use serde::Deserialize;

use crate::directory::{Access, Directory, Entry, Trust};
use crate::limits::{NAME_BYTES_MAX, RELOAD_INTERVAL};

/// Why the list of stores cannot be used.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}: {problem}", path.display())]
pub struct FileError {
    path: PathBuf,
    problem: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Content {
    stores: Vec<Written>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Written {
    name: String,
    endpoints: Vec<String>,
    ca_file: Option<PathBuf>,
    server_name: Option<String>,
    plain_text: Option<bool>,
    audience: Option<String>,
}

/// Reads the file now, and follows its changes in a task. A later error is logged, and the previous stores stay.
pub fn follow_file(path: PathBuf) -> Result<Directory, FileError> {
    let directory = Directory::default();
    directory.replace(read(&path)?);
    let followed = directory.clone();
    tokio::spawn(async move {
        let mut logged = None;
        loop {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            let failure = read(&path).map(|entries| followed.replace(entries)).err();
            if let Some(error) = failure.as_ref().filter(|_| failure != logged) {
                tracing::warn!(%error, "the previous list of stores stays in use");
            }
            logged = failure;
        }
    });
    Ok(directory)
}

fn read(path: &Path) -> Result<Vec<Entry>, FileError> {
    let text = File::open(path).and_then(reckon_api::text::read).map_err(|error| error.to_string());
    let entries = text.and_then(|text| parse(&text, path.parent().unwrap_or(path)));
    entries.map_err(|problem| FileError { path: path.to_owned(), problem })
}

/// `folder`: the base of relative paths.
fn parse(text: &str, folder: &Path) -> Result<Vec<Entry>, String> {
    // A snippet would quote a file that was given by mistake, such as a key.
    let options = serde_saphyr::options! { with_snippet: false };
    let content: Content =
        serde_saphyr::from_str_with_options(text, options).map_err(|error| error.to_string())?;
    let mut names = BTreeSet::new();
    let convert = |(index, written): (usize, Written)| {
        if !names.insert(written.name.clone()) {
            return Err(format!("stores[{index}]: the name `{}` is used twice", written.name));
        }
        written.into_entry(folder).map_err(|problem| format!("stores[{index}]: {problem}"))
    };
    content.stores.into_iter().enumerate().map(convert).collect()
}

impl Written {
    fn into_entry(self, folder: &Path) -> Result<Entry, String> {
        let Self { name, endpoints, ca_file, server_name, plain_text, audience } = self;
        let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.');
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_allowed) {
            return Err(format!(
                "the name `{name}` must have 1 to {NAME_BYTES_MAX} of a-z, 0-9, `-` and `.`"
            ));
        }
        let trust = match (plain_text, ca_file) {
            (Some(true), None) if server_name.is_none() => Trust::PlainText,
            (Some(true), _) => {
                return Err("`plainText` excludes `caFile` and `serverName`".to_owned());
            }
            (_, Some(file)) => Trust::File(folder.join(file)),
            (_, None) => Trust::System,
        };
        let access = Access { endpoints, trust, server_name };
        access.target(&name)?;
        let known = v1::Store { name, ..v1::Store::default() };
        Ok(Entry { known, access: Ok(access), is_open: audience.is_none(), audience })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_list_is_refused_with_its_cause() {
        for (stores, expected) in [
            ("{name: Orders, endpoints: ['a:1']}", "stores[0]: the name `Orders` must have"),
            ("{name: a, endpoints: []}", "the list of endpoints is empty"),
            ("{name: a, endpoints: [a]}", "`a` is not of the form host:port"),
            ("{name: a, endpoints: ['a:1'], caFile: ca.crt}", "/absent/ca.crt cannot be used"),
            ("{name: a, endpoints: ['a:1'], caFile: b, plainText: true}", "excludes"),
            ("{name: a, endpoints: ['a:1'], caFile: b, plainText: 'true'}", "excludes"),
            ("{name: a, endpoints: ['a:1'], ca_file: b}", "ca_file"),
            (
                "{name: a, endpoints: ['a:1']}, {name: a, endpoints: ['b:1']}",
                "stores[1]: the name `a` is used twice",
            ),
        ] {
            let refusal = parse(&format!("stores: [{stores}]"), Path::new("/absent")).unwrap_err();
            assert!(refusal.contains(expected), "{refusal}");
        }
    }
}
