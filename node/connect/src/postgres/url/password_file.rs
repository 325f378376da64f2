//! The password file of libpq. Each line is `HOST:PORT:DATABASE:USER:PASSWORD`, and the first match applies.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use tokio_postgres::Config;

use super::hosts::Host;
use super::read_text;

/// A socket in the default folder matches `localhost`. These are the defaults of the usual builds of libpq.
const SOCKET_FOLDERS: [&str; 3] = ["/tmp", "/run/postgresql", "/var/run/postgresql"];
const GROUP_AND_OTHERS: u32 = 0o077;

/// Returns the password, or why the file has none.
pub fn look_up(file: &Path, host: &Host, config: &Config) -> Result<String, String> {
    let text = read_text(file).map_err(|problem| problem.message)?;
    let name = file.display();
    if file.metadata().is_ok_and(|it| it.permissions().mode() & GROUP_AND_OTHERS != 0) {
        return Err(format!("{name} is ignored, because its permissions exceed 0600"));
    }
    let user = config.get_user();
    let user = user.ok_or_else(|| format!("{name} needs a user in the URL or in PGUSER"))?;
    let database = config.get_dbname().unwrap_or(user);
    let port = host.port.to_string();
    let password_of = |line| {
        let is_default_socket = SOCKET_FOLDERS.contains(&host.name.as_str());
        let local = skip_field(line, "localhost").filter(|_| is_default_socket);
        let rest = local.or_else(|| skip_field(line, &host.name))?;
        [&port, database, user].into_iter().try_fold(rest, skip_field).map(unescape)
    };
    let found = text.lines().find_map(password_of).filter(|it| !it.is_empty());
    found.ok_or_else(|| format!("{name} has no line for {}:{port}:{database}:{user}", host.name))
}

/// The rest of the line, if its first field matches. As in libpq, the colons of an address need no backslash.
fn skip_field<'a>(line: &'a str, wanted: &str) -> Option<&'a str> {
    let skip =
        |rest: &'a str, next: char| rest.strip_prefix('\\').unwrap_or(rest).strip_prefix(next);
    line.strip_prefix("*:").or_else(|| wanted.chars().try_fold(line, skip)?.strip_prefix(':'))
}

fn unescape(field: &str) -> String {
    let mut characters = field.chars();
    let next = || match characters.next()? {
        ':' => None,
        '\\' => characters.next().or(Some('\\')),
        other => Some(other),
    };
    std::iter::from_fn(next).collect()
}
