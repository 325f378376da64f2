use std::os::unix::fs::PermissionsExt as _;

use tokio_postgres::config::SslMode::{Disable, Prefer, Require};

use super::super::tls::Verification;
use super::*;

/// `variables` is a list of `NAME=VALUE`.
fn resolve(text: &str, variables: &str, ca_file: Option<&str>) -> Result<Vec<Target>, Problem> {
    let environment = |wanted: &str| {
        let mut pairs = variables.split(' ').filter_map(|it| it.split_once('='));
        pairs.find(|(name, _)| *name == wanted).map(|(_, value)| value.into())
    };
    Target::resolve(Some(text).filter(|it| !it.is_empty()), &environment, ca_file.map(Path::new))
}

fn describe(text: &str, variables: &str) -> String {
    let describe = |Target { config, host, .. }: &Target| {
        let user = config.get_user().unwrap_or_default();
        let password = config.get_password().unwrap_or_default().escape_ascii();
        format!("{user}:{password}@{host}/{}", config.get_dbname().unwrap_or_default())
    };
    resolve(text, variables, None).unwrap().iter().map(describe).collect::<Vec<_>>().join(" ")
}

#[test]
fn string_and_variables_select_the_database() {
    let all = "PGHOST=h PGPORT=7 PGUSER=v PGPASSWORD=w PGDATABASE=e";
    for (text, variables, expected) in [
        ("postgres://u:p,/q@a:1,[::1]/d,e", "", "u:p,/q@a:1/d,e u:p,/q@::1:5432/d,e"),
        ("postgres://u:%ff%40@%2Frun/d", "", r"u:\xff@@/run:5432/d"),
        ("postgres://a,b?hostaddr=::1,::2&user=u", "", "u:@a:5432 (::1)/ u:@b:5432 (::2)/"),
        ("postgres://u@a:1/d?host=b&port=2&dbname=e", "", "u:@b:2/e"),
        ("postgres://u:p@a:1/d", all, "u:p@a:1/d"),
        ("postgres://a", all, "v:w@a:7/e"),
        ("postgres://a,b", all, "v:w@a:5432/e v:w@b:5432/e"),
        ("postgres://:2/d", all, "v:w@h:2/d"),
        ("", all, "v:w@h:7/e"),
        ("host=a,b dbname=''", all, "v:w@a:7/ v:w@b:7/"),
        ("host = a\r\nuser=u\\ v password='p @?' dbname='d\\'\\\\'", "", r"u v:p @?@a:5432/d'\"),
        ("hostaddr=::1", "", ":@::1:5432 (::1)/"),
    ] {
        assert_eq!(describe(text, variables), expected, "{text}");
    }
}

#[test]
fn units_and_settings_are_those_of_libpq() {
    let text = "host=a tcp_user_timeout=1500 options='-c role=b'";
    let config = &resolve(text, "PGCONNECT_TIMEOUT=3", None).unwrap()[0].config;
    assert_eq!(config.get_tcp_user_timeout(), Some(&Duration::from_millis(1_500)));
    assert_eq!(config.get_connect_timeout(), Some(&Duration::from_secs(3)));
    assert_eq!(config.get_options(), Some("-c role=b"));
}

#[test]
fn other_hosts_are_verified_by_default() {
    use Verification::{Chain, Name, None as Nothing};
    for (rest, variables, ca_file, expected) in [
        ("shop-db-rw.shop:5432/app", "", None, (Require, Name)),
        ("localhost/app", "", None, (Prefer, Nothing)),
        ("localhost/app", "", Some("ca"), (Require, Name)),
        ("localhost/app", "PGHOSTADDR=192.0.2.1", None, (Require, Name)),
        ("localhost/app", "PGSSLMODE=require", None, (Require, Nothing)),
        ("localhost/app", "PGSSLMODE=require PGSSLROOTCERT=ca", None, (Require, Chain)),
        ("localhost/app", "PGSSLMODE=disable", Some("ca"), (Require, Name)),
        ("localhost/app?ssl=true", "PGSSLMODE=disable", None, (Require, Nothing)),
        ("db/app?sslrootcert=ca", "PGSSLMODE=disable", None, (Require, Name)),
        ("localhost/app", "PGSSLROOTCERT=ca", None, (Prefer, Nothing)),
        ("%2Frun/app", "PGSSLMODE=require", None, (Disable, Nothing)),
        ("db/app?sslmode=require&gssencmode=disable", "", None, (Require, Nothing)),
        ("db/app?sslmode=require&sslrootcert=system", "", None, (Require, Name)),
        ("db/app?sslmode=prefer&sslrootcert=ca.crt", "", None, (Require, Chain)),
        ("db/app?sslmode=verify-ca", "", None, (Require, Name)),
        ("db/app?sslmode=disable", "", None, (Disable, Nothing)),
    ] {
        let target = &resolve(&format!("postgresql://a:b@{rest}"), variables, ca_file).unwrap()[0];
        let found = (target.config.get_ssl_mode(), target.tls.verification);
        assert_eq!(found, expected, "{rest} {variables}");
    }
}

#[test]
fn files_of_the_home_folder_apply() {
    let home = tempfile::tempdir().unwrap();
    let variables = format!("HOME={}", home.path().display());
    let write = |name: &str, text: &str, mode| {
        let file = home.path().join(name);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(&file, text).unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(mode)).unwrap();
    };
    let lines =
        "#a:*:*:*:no\r\na:1:*:*:no\r\na:*:u:u:p\\:q:r\r\n\\:\\:1:*:*:*:s\r\nlocalhost:*:*:*:t\r\n";
    write(".pgpass", lines, 0o600);
    let found = describe("host=a,ab,::1,/tmp user=u", &variables);
    assert_eq!(found, "u:p:q@a:5432/ u:@ab:5432/ u:s@::1:5432/ u:t@/tmp:5432/");
    assert_eq!(describe("host=a user=u password=own", &variables), "u:own@a:5432/");

    write(".pgpass", lines, 0o640);
    write(".postgresql/root.crt", "", 0o644);
    write(".postgresql/postgresql.crt", "", 0o644);
    let load = || resolve("host=a user=u sslmode=require", &variables, None);
    let target = &load().unwrap()[0];
    assert_eq!(target.config.get_password(), None);
    assert!(target.password_hint.as_ref().unwrap().contains("0600"));
    assert_eq!(target.tls.verification, Verification::Chain);
    assert!(target.tls.certificate.is_some());
    write(".postgresql/root.crl", "", 0o644);
    assert!(load().unwrap_err().message.contains("root.crl"));
}

#[test]
fn refusal_names_the_cause_without_the_password() {
    for (text, variables, cause) in [
        ("", "", "is missing"),
        ("jdbc:postgresql://db/app?password=secret", "", "must have the form"),
        ("host=db password='secret", "", "must have the form"),
        ("host=db password=a secret=b", "", "after the password"),
        ("postgres://app:a@secret@db/app", "", "%40"),
        ("postgres://app:a?secret=@db/app", "", "%3F"),
        ("postgres://[::1],db:5432/a@b", "", "%2F"),
        ("postgres://app:secret/app", "", "`port`"),
        ("postgres://app:secret@db/app?sslmod=require", "", "`sslmod`"),
        ("postgres://app:secret@db/app?sslmode=on", "", "is \"on\""),
        ("postgres://app:secret@/app", "", "no host"),
        ("postgres://a,b?hostaddr=::1", "", "1 entries for 2 hosts"),
        ("host=db sslpassword=secret", "", "`sslpassword`"),
        ("host=db", "PGSERVICE=shop", "PGSERVICE is not supported"),
        ("host=db", "PGGSSENCMODE=require", "PGGSSENCMODE is \"require\""),
        ("host=db", "PGCHANNELBINDING=on", "PGCHANNELBINDING has the invalid value"),
    ] {
        let message = resolve(text, variables, None).unwrap_err().message;
        assert!(message.contains(cause) && !message.contains("secret"), "{message}");
    }
}
