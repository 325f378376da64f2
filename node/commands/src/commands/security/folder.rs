//! The folder with the CA, the policy and all certificates of a store.

use std::fmt::Display;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use reckon_api::text;
use reckon_security::authority::{Authority, Usage, Validity};
use reckon_security::files::{ACCESS, AUTHORITIES, NODE, OPERATOR_NAME};
use reckon_security::policy::{Policy, Subject};
use reckon_security::{certificate, password};
use serde_json::json;

use super::passwords::Passwords;
use crate::arguments::names::literal_wildcard;
use crate::failure::Failure;

const AUTHORITY_KEY: &str = "ca.key";
const CLIENTS: &str = "clients";
const NODES: &str = "nodes";
const ADMIN: &str = "admin";
/// The lifetime of the certificates of nodes and clients, unless the user chooses one.
pub const LIFETIME_SECONDS_DEFAULT: u64 = 365 * 24 * 3600;
const AUTHORITY_LIFETIME_SECONDS: u64 = 10 * 365 * 24 * 3600;

/// A folder and its new files. Only [`Folder::write`] changes the disk, so invalid input changes nothing.
pub struct Folder {
    path: PathBuf,
    authority: Authority,
    /// The text of the policy.
    access: String,
    members: Vec<String>,
    passwords: Passwords,
    validity: Validity,
    /// The paths and contents of the new files.
    pending: Vec<(PathBuf, String)>,
    /// The clients that a renewal has left with their previous expiry.
    pub kept: Vec<(String, Validity)>,
}

impl Folder {
    /// Prepares a new CA, a policy, and the certificate of an administrator.
    pub fn create(
        path: PathBuf,
        store: &str,
        nodes: &[String],
        validity: Validity,
    ) -> Result<Self, Failure> {
        if fs::read_dir(&path).is_ok_and(|mut entries| entries.next().is_some()) {
            return Err(Failure::Usage {
                message: format!("the folder {} is not empty", path.display()),
                hint: Some("`reckon security renew` renews the certificates in a folder"),
            });
        }
        let not_after = validity.not_before + AUTHORITY_LIFETIME_SECONDS;
        let authority = Authority::generate(store, Validity { not_after, ..validity })
            .map_err(invalid(AUTHORITIES))?;
        // JSON is valid YAML. The grants are last, so that more can be appended.
        let access = format!(
            "store: {}\ntls:\n  members: Required\n  plainText: Refused\n  memberNames: {}\n\
             mode: Required\ngrants:\n- to: {{certificate: {ADMIN}}}\n  can: [\"*\"]\n",
            json!(store),
            json!(nodes),
        );
        let pending = vec![
            (path.join(AUTHORITY_KEY), authority.key_pem().to_owned()),
            (path.join(AUTHORITIES), authority.certificate_pem().to_owned()),
            (path.join(ACCESS), access.clone()),
        ];
        let folder = Self { pending, ..Self::new(path, authority, access, validity)? };
        folder.issue_client(ADMIN)
    }

    /// Reads the CA and the policy. Of several CA certificates, the first one issues.
    pub fn open(path: PathBuf, validity: Validity) -> Result<Self, Failure> {
        let read = |name: &str| {
            let file = path.join(name);
            fs::File::open(&file).and_then(text::read).map_err(inaccessible(&file))
        };
        let authority = Authority::from_pem(&read(AUTHORITIES)?, &read(AUTHORITY_KEY)?)
            .map_err(invalid("the CA"))?;
        let access = read(ACCESS)?;
        Self::new(path, authority, access, validity)
    }

    /// The validity of the new certificates.
    pub fn validity(&self) -> Validity {
        self.validity
    }

    /// Gives new certificates no longer a lifetime than those of the nodes have.
    pub fn keep_lifetime(mut self) -> Self {
        let read =
            |member: &String| text::read_file(self.path.join(NODES).join(member).join(NODE)).ok();
        let described = self.members.iter().filter_map(|it| certificate::describe(read(it)?).ok());
        if let Some(longest) = described.map(|it| lifetime(it.validity)).max() {
            let Validity { not_before, not_after } = self.validity;
            self.validity.not_after = not_after.min(not_before + longest);
        }
        self
    }

    /// Prepares the security folder of each member. Its certificate keeps the names of the previous one.
    pub fn issue_nodes(mut self, aliases: &[String]) -> Result<Self, Failure> {
        let access = self.passwords.add_to(&self.access).map_err(invalid(ACCESS))?;
        for member in &self.members {
            check_name(member)?;
            let folder = self.path.join(NODES).join(member);
            let previous = text::read_file(folder.join(NODE)).unwrap_or_default();
            let mut names =
                certificate::describe(previous).map_or_else(|_| Vec::new(), |it| it.names);
            names.extend(aliases.iter().chain([member]).cloned());
            names.sort_unstable();
            names.dedup();
            let issued = self.authority.issue(member, &names, Usage::Member, self.validity);
            self.pending.extend([
                (folder.join(AUTHORITIES), self.authority.certificate_pem().to_owned()),
                (folder.join(NODE), issued.map_err(invalid(member))?.pem()),
                (folder.join(ACCESS), access.clone()),
            ]);
        }
        Ok(self)
    }

    /// Prepares a new password, and the policy of each member.
    pub fn create_password(mut self, user: &str, keep_previous: bool) -> Result<Self, Failure> {
        self.pending.extend(self.passwords.create(user, keep_previous)?);
        let access = self.passwords.add_to(&self.access).map_err(invalid(ACCESS))?;
        for member in &self.members {
            check_name(member)?;
            self.pending.push((self.path.join(NODES).join(member).join(ACCESS), access.clone()));
        }
        Ok(self)
    }

    /// Prepares the certificate of a client.
    pub fn issue_client(self, name: &str) -> Result<Self, Failure> {
        let validity = self.validity;
        self.issue_client_for(name, validity)
    }

    fn issue_client_for(mut self, name: &str, validity: Validity) -> Result<Self, Failure> {
        check_name(name)?;
        let is_member = self.members.iter().any(|member| member.eq_ignore_ascii_case(name));
        if is_member || name.eq_ignore_ascii_case(OPERATOR_NAME) || name.parse::<IpAddr>().is_ok() {
            return Err(Failure::usage(format!(
                "the client name `{name}` must not be an IP address, the name of a member, or `{OPERATOR_NAME}`"
            )));
        }
        let issued = self.authority.issue(name, &[name.to_owned()], Usage::Client, validity);
        let file = self.path.join(CLIENTS).join(format!("{name}.pem"));
        self.pending.push((file, issued.map_err(invalid(name))?.pem()));
        Ok(self)
    }

    /// Prepares a new certificate for each client that has one in the folder. A certificate with a shorter lifetime
    /// than the new ones, and than the default, was meant to end: it keeps its validity.
    pub fn renew_clients(mut self) -> Result<Self, Failure> {
        let folder = self.path.join(CLIENTS);
        if !folder.exists() {
            return Ok(self);
        }
        for entry in fs::read_dir(&folder).map_err(inaccessible(&folder))? {
            let file = entry.map_err(inaccessible(&folder))?.file_name();
            if let Some(name) = file.to_str().and_then(|file| file.strip_suffix(".pem")) {
                let path = folder.join(&file);
                let pem = text::read_file(&path).map_err(inaccessible(&path))?;
                let mut validity = certificate::describe(pem).map_err(invalid(name))?.validity;
                if lifetime(validity) < lifetime(self.validity).min(LIFETIME_SECONDS_DEFAULT) {
                    self.kept.push((name.to_owned(), validity));
                } else {
                    validity = self.validity;
                }
                self = self.issue_client_for(name, validity)?;
            }
        }
        Ok(self)
    }

    /// Describes each part of a grant that can have no effect.
    pub fn doubts(&self) -> Vec<String> {
        let Ok(policy) = Policy::parse(&self.access) else { return Vec::new() };
        let files = fs::read_dir(self.path.join(CLIENTS)).into_iter().flatten().flatten();
        let clients: Vec<_> = files
            .filter_map(|file| Some(file.file_name().to_str()?.strip_suffix(".pem")?.to_owned()))
            .collect();
        let mut doubts = Vec::new();
        for (index, grant) in policy.grants.iter().enumerate() {
            let subject = match &grant.to {
                Subject::Oidc { issuer, .. }
                    if policy.oidc.iter().all(|it| it.issuer != *issuer) =>
                {
                    Some(format!("its issuer `{issuer}` is not listed under `oidc`"))
                }
                Subject::ServiceAccount(_) if policy.service_accounts.is_none() => {
                    Some("the policy has no `serviceAccounts`".to_owned())
                }
                Subject::User(name)
                    if !self.passwords.has(name) && !policy.passwords.contains_key(name) =>
                {
                    Some(format!(
                        "`{name}` has no password; `reckon security password` creates one"
                    ))
                }
                Subject::Certificate(name) if name.contains('*') => {
                    literal_wildcard("the certificate", name)
                }
                Subject::Certificate(name) if !clients.contains(name) => clients
                    .iter()
                    .find(|client| client.eq_ignore_ascii_case(name))
                    .map(|client| format!("`{name}` does not match the client `{client}`")),
                _ => None,
            };
            let actions = grant.unfit_actions().map(|it| format!("`{it}` fits none of its scopes"));
            let all = subject.into_iter().chain(actions);
            doubts.extend(all.map(|why| format!("{ACCESS}: grants[{index}]: {why}")));
        }
        doubts
    }

    /// Writes the new files, and returns their paths.
    pub fn write(&self) -> Result<Vec<String>, Failure> {
        for (path, content) in &self.pending {
            replace(path, content).map_err(inaccessible(path))?;
        }
        Ok(self.pending.iter().map(|(path, _)| path.display().to_string()).collect())
    }

    fn new(
        path: PathBuf,
        authority: Authority,
        access: String,
        mut validity: Validity,
    ) -> Result<Self, Failure> {
        let members = Policy::parse(&access).map_err(invalid(ACCESS))?.tls.member_names;
        validity.not_after = validity.not_after.min(authority.validity().not_after);
        if validity.not_after <= validity.not_before {
            return Err(Failure::usage(format!("the CA in {} has expired", path.display())));
        }
        Ok(Self {
            passwords: Passwords::read(&path)?,
            path,
            authority,
            access,
            members,
            validity,
            pending: Vec::new(),
            kept: Vec::new(),
        })
    }
}

const fn lifetime(validity: Validity) -> u64 {
    validity.not_after.saturating_sub(validity.not_before)
}

/// A name becomes part of a path, and must not be a wildcard.
fn check_name(name: &str) -> Result<(), Failure> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_:".contains(&byte);
    if name.split('.').all(|label| !label.is_empty() && label.bytes().all(is_allowed)) {
        return Ok(());
    }
    Err(Failure::usage(format!("`{name}` is not a DNS name or an IP address")))
}

/// Replaces a file atomically. Only its owner can read a file with a key or a password.
fn replace(path: &Path, content: &str) -> io::Result<()> {
    fs::create_dir_all(path.parent().expect("each file is in a folder"))?;
    // Nodes ignore files whose names begin with a dot.
    let temporary = path.with_file_name(format!(".{}", uuid::Uuid::new_v4()));
    let mode = if content.contains("PRIVATE KEY") || content.starts_with(password::PREFIX) {
        0o600
    } else {
        0o644
    };
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&temporary)?;
    file.write_all(content.as_bytes())?;
    file.sync_all()?;
    fs::rename(temporary, path)
}

fn invalid<E: Display>(what: &str) -> impl FnOnce(E) -> Failure {
    move |error| Failure::usage(format!("{what}: {error}"))
}

pub(super) fn inaccessible(path: &Path) -> impl FnOnce(io::Error) -> Failure {
    move |source| Failure::Input { name: path.display().to_string(), source }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use tempfile::TempDir;

    use super::*;

    const VALIDITY: Validity = Validity { not_before: 1_000, not_after: 2_000 };

    fn create(path: &Path) -> Result<Vec<String>, Failure> {
        let nodes = ["store-1".to_owned()];
        let folder = Folder::create(path.to_owned(), "reckon://shop/orders", &nodes, VALIDITY)?;
        folder.issue_nodes(&["orders.example".to_owned()])?.write()
    }

    #[test]
    fn keys_are_private_and_never_overwritten() {
        let root = TempDir::new().unwrap();
        create(root.path()).unwrap();
        for name in ["ca.key", "clients/admin.pem", "nodes/store-1/node.pem"] {
            let mode = fs::metadata(root.path().join(name)).unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o600, "{name}");
        }
        assert!(create(root.path()).unwrap_err().to_string().ends_with("is not empty"));
    }

    #[test]
    fn grants_without_effect_are_named() {
        let root = TempDir::new().unwrap();
        create(root.path()).unwrap();
        let grants = "- {to: {certificate: Admin}, can: [stream/read, key/erase], on: [stream/a]}\n\
                      - {to: {oidc: {issuer: 'https://id.example', group: g}}, can: [stream/read]}\n";
        let access = fs::read_to_string(root.path().join(ACCESS)).unwrap() + grants;
        fs::write(root.path().join(ACCESS), access).unwrap();
        let doubts = Folder::open(root.path().to_owned(), VALIDITY).unwrap().doubts();
        let expected =
            ["[1]: `Admin` does not match", "[1]: `key/erase` fits none", "[2]: its issuer"];
        assert_eq!(doubts.len(), expected.len(), "{doubts:?}");
        assert!(
            doubts.iter().zip(expected).all(|(doubt, part)| doubt.contains(part)),
            "{doubts:?}"
        );
    }

    #[test]
    fn renewal_keeps_names_and_adds_members() {
        let root = TempDir::new().unwrap();
        let read = |name: &str| fs::read_to_string(root.path().join(name)).unwrap();
        create(root.path()).unwrap();
        let authority = read(AUTHORITIES);
        let access = read(ACCESS).replace("\"store-1\"", "store-1, store-2");
        fs::write(root.path().join(ACCESS), &access).unwrap();
        let later = Validity { not_before: 1_500, not_after: 2_500 };
        let longer = Validity { not_after: 9_000, ..later };
        let folder = Folder::open(root.path().to_owned(), longer).unwrap().keep_lifetime();
        folder.issue_nodes(&[]).unwrap().renew_clients().unwrap().write().unwrap();
        assert_eq!(read("nodes/store-1/access.yaml"), access);
        for (file, names) in [
            ("nodes/store-1/node.pem", "orders.example store-1"),
            ("nodes/store-2/node.pem", "store-2"),
            ("clients/admin.pem", "admin"),
        ] {
            let described = certificate::describe(read(file)).unwrap();
            assert_eq!((described.names.join(" "), described.validity), (names.to_owned(), later));
            assert!(certificate::is_issued_by(read(file), &authority), "{file}");
        }
    }

    #[test]
    fn short_certificate_keeps_its_expiry() {
        let root = TempDir::new().unwrap();
        create(root.path()).unwrap();
        let open = |validity| Folder::open(root.path().to_owned(), validity).unwrap();
        let short = Validity { not_after: 1_100, ..VALIDITY };
        open(short).issue_client("guest").unwrap().write().unwrap();
        let renewed =
            open(Validity { not_before: 1_500, not_after: 2_500 }).renew_clients().unwrap();
        renewed.write().unwrap();
        assert_eq!(renewed.kept, [("guest".to_owned(), short)]);
        let pem = fs::read(root.path().join("clients/guest.pem")).unwrap();
        assert_eq!(certificate::describe(pem).unwrap().validity, short);
    }

    #[test]
    fn reserved_and_invalid_client_names_are_refused() {
        let root = TempDir::new().unwrap();
        create(root.path()).unwrap();
        for name in ["store-1", "STORE-1", "store-1.", OPERATOR_NAME, "*.example", "a/b", "::1", ""]
        {
            let folder = Folder::open(root.path().to_owned(), VALIDITY).unwrap();
            assert!(folder.issue_client(name).is_err(), "{name}");
        }
    }
}
