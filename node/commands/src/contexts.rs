//! The file of saved contexts. A context is the address of a store, with the paths of its credentials.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use reckon_api::text;
use serde::{Deserialize, Serialize};

use crate::failure::Failure;

const FILE_VARIABLE: &str = "RECKON_CONTEXTS_FILE";

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Contexts {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub current: Option<String>,
    #[serde(default, rename = "contexts")]
    pub saved: BTreeMap<String, Context>,
}

/// Each field is the value of the option with its name.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Context {
    pub endpoints: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gateway_store: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tls: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_file: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_file: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_file: Option<PathBuf>,
}

impl Contexts {
    /// Reads the file. Without one there are no contexts, as in a container whose home folder is closed to its user.
    pub fn read() -> Result<Self, Failure> {
        let Some(path) = file().filter(|path| path.exists()) else { return Ok(Self::default()) };
        let text = File::open(&path).and_then(text::read).map_err(failure_of(&path))?;
        let contexts: Option<Self> = serde_saphyr::from_str(&text)
            .map_err(|error| Failure::usage(format!("`{}`: {error}", path.display())))?;
        Ok(contexts.unwrap_or_default())
    }

    /// Like [`Self::read`], but a file that the user has named must exist. Otherwise a command would use another store.
    pub fn read_to_connect() -> Result<Self, Failure> {
        match variable(FILE_VARIABLE) {
            Some(path) if !path.exists() => Err(Failure::usage(format!(
                "{FILE_VARIABLE} is `{}`, but this file does not exist",
                path.display()
            ))),
            _ => Self::read(),
        }
    }

    /// Changes the file atomically. Concurrent changes wait for each other.
    pub fn change(edit: impl FnOnce(&mut Self) -> Result<(), Failure>) -> Result<(), Failure> {
        let homeless = || Failure::usage(format!("there is no home folder: set {FILE_VARIABLE}"));
        let path = file().ok_or_else(homeless)?;
        // The file may be a link into a repository of dotfiles.
        let path = path.canonicalize().unwrap_or(path);
        if path.exists() && !path.is_file() {
            return Err(Failure::usage(format!("`{}` is not a regular file", path.display())));
        }
        let _lock = lock(&path).map_err(failure_of(&path))?;
        let mut contexts = Self::read()?;
        edit(&mut contexts)?;
        contexts.write(&path).map_err(failure_of(&path))
    }

    /// Returns a context with absolute paths. In the file, they can also start at `~` or at its folder.
    pub fn get(&self, name: &str) -> Result<Context, Failure> {
        let mut context = self.saved.get(name).cloned().ok_or_else(|| Failure::Usage {
            message: format!("there is no context `{name}`"),
            hint: Some("`reckon context list` shows all contexts"),
        })?;
        for path in context.paths() {
            *path = match (path.strip_prefix("~"), std::env::home_dir()) {
                (Ok(rest), Some(home)) => home.join(rest),
                _ => file().unwrap_or_default().with_file_name(&*path),
            };
        }
        Ok(context)
    }

    fn write(&self, path: &Path) -> io::Result<()> {
        let text = serde_saphyr::to_string(self).map_err(io::Error::other)?;
        let new = path.with_added_extension("new");
        let mut file = create(&new)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(new, path)
    }
}

impl Context {
    pub fn paths(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let Self { ca_file, certificate_file, key_file, token_file, .. } = self;
        [ca_file, certificate_file, key_file, token_file].into_iter().flatten()
    }
}

fn variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).filter(|it| !it.is_empty()).map(PathBuf::from)
}

fn file() -> Option<PathBuf> {
    let folder = variable("XDG_CONFIG_HOME").filter(|folder| folder.is_absolute());
    let folder = folder.or_else(|| Some(std::env::home_dir()?.join(".config")));
    let path = variable(FILE_VARIABLE).or_else(|| Some(folder?.join("reckon/contexts.yaml")))?;
    std::path::absolute(path).ok()
}

fn lock(path: &Path) -> io::Result<File> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    let lock = create(&path.with_added_extension("lock"))?;
    lock.lock()?;
    Ok(lock)
}

fn create(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}

fn failure_of(path: &Path) -> impl FnOnce(io::Error) -> Failure {
    move |source| Failure::Input { name: path.display().to_string(), source }
}
