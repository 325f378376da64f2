//! The passwords in the folder of a store: one file for each. The policies of the nodes get their hashes.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use reckon_security::password::{self, PasswordHash};
use reckon_security::policy::{Policy, PolicyError};

use super::folder::inaccessible;
use crate::failure::Failure;

const PASSWORDS: &str = "passwords";
/// The end of the name of a file whose password stays valid during a change.
const PREVIOUS: &str = ".previous";

pub struct Passwords {
    folder: PathBuf,
    /// The passwords by the names of their files. An empty file has none.
    files: BTreeMap<String, String>,
}

impl Passwords {
    pub fn read(root: &Path) -> Result<Self, Failure> {
        let (folder, mut files) = (root.join(PASSWORDS), BTreeMap::new());
        let entries = folder.exists().then(|| fs::read_dir(&folder)).transpose();
        for entry in entries.map_err(inaccessible(&folder))?.into_iter().flatten() {
            let name =
                entry.map_err(inaccessible(&folder))?.file_name().to_string_lossy().into_owned();
            if name.starts_with('.') {
                continue;
            }
            let path = folder.join(&name);
            let text = fs::File::open(&path)
                .and_then(reckon_api::text::read)
                .map_err(inaccessible(&path))?;
            if !text.trim().is_empty() && PasswordHash::of(text.trim().as_bytes()).is_none() {
                let message = format!(
                    "{} has no password that `reckon security password` has created",
                    path.display()
                );
                return Err(Failure::usage(message));
            }
            files.insert(name, text.trim().to_owned());
        }
        Ok(Self { folder, files })
    }

    pub fn has(&self, user: &str) -> bool {
        self.files.contains_key(user)
    }

    /// Replaces the password of a user. Returns the paths and contents of the changed files.
    pub fn create(
        &mut self,
        user: &str,
        keep_previous: bool,
    ) -> Result<Vec<(PathBuf, String)>, Failure> {
        password::check_user(user)
            .map_err(|why| Failure::usage(format!("the user `{user}` {why}")))?;
        let (previous, kept) =
            (format!("{user}{PREVIOUS}"), self.files.get(user).filter(|_| keep_previous));
        let kept = kept.cloned().or_else(|| self.files.contains_key(&previous).then(String::new));
        let changed: Vec<_> = kept
            .map(|it| (previous, it))
            .into_iter()
            .chain([(user.to_owned(), password::generate())])
            .collect();
        self.files.extend(changed.clone());
        Ok(changed.into_iter().map(|(name, text)| (self.folder.join(name), text)).collect())
    }

    /// Adds the hashes to the text of a policy. Without passwords the text stays as it is, also for older nodes.
    pub fn add_to(&self, access: &str) -> Result<String, PolicyError> {
        if self.files.is_empty() {
            return Ok(access.to_owned());
        }
        let mut policy = Policy::parse(access)?;
        for (name, text) in &self.files {
            let user = name.strip_suffix(PREVIOUS).unwrap_or(name).to_owned();
            policy.passwords.entry(user).or_default().extend(PasswordHash::of(text.as_bytes()));
        }
        policy.check().map(|()| policy.to_yaml())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn previous_password_stays_only_on_request() {
        let mut passwords = Passwords::read(Path::new("/no/such/folder")).unwrap();
        let access = "store: reckon://shop/orders\ntls: {memberNames: [a]}";
        assert_eq!(passwords.add_to(access).unwrap(), access);
        let counts = [false, true, true, false].map(|keep_previous| {
            let (_, created) = passwords.create("ann", keep_previous).unwrap().pop().unwrap();
            let policy = Policy::parse(&passwords.add_to(access).unwrap()).unwrap();
            assert!(
                policy.passwords["ann"].contains(&PasswordHash::of(created.as_bytes()).unwrap())
            );
            policy.passwords["ann"].len()
        });
        assert_eq!(counts, [1, 2, 2, 1]);
    }
}
