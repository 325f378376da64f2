//! Splits the two forms of libpq's connection strings into parameters. No refusal quotes a part of a password.

use std::str::Chars;

use percent_encoding::percent_decode_str;

use super::invalid;
use crate::problem::Problem;

/// Names and values. A later one replaces an earlier one. A password need not be UTF-8.
pub type Pairs = Vec<(String, Vec<u8>)>;

pub fn parse(text: &str) -> Result<Pairs, Problem> {
    match text.strip_prefix("postgresql://").or_else(|| text.strip_prefix("postgres://")) {
        Some(rest) => parse_url(rest),
        None => parse_keywords(text).ok_or_else(|| {
            invalid(
                "must have the form postgresql://USER:PASSWORD@HOST/DATABASE or host=HOST dbname=DATABASE password='PASSWORD'",
            )
        }),
    }
}

/// `url` begins after its scheme.
fn parse_url(url: &str) -> Result<Pairs, Problem> {
    let (base, query) = url.split_once('?').unwrap_or((url, ""));
    let (credentials, location) = base.split_once('@').unwrap_or(("", base));
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    let (addresses, database) = location.split_once('/').unwrap_or((location, ""));
    // For libpq, `db:5432/a@b` names the database `a@b`. Other passwords may have a slash.
    let begins_with_addresses = credentials.split_once('/').is_some_and(|(start, _)| {
        let mut ports = start.split(',').map(|address| split_address(address).1);
        ports.all(|port| port.bytes().all(|it| it.is_ascii_digit()))
    });
    let may_name_database = user.contains('/') || (begins_with_addresses && database.is_empty());
    // A part of such a password would be taken for the host, and appear in messages.
    let may_split_password = location.contains('@') || query.contains('@');
    if may_name_database || may_split_password || url.contains(char::is_control) {
        return Err(invalid(
            "must be one line, and have %40 for @, %2F for / and %3F for ? in names and passwords",
        ));
    }
    let (hosts, ports): (Vec<_>, Vec<_>) = addresses.split(',').map(split_address).unzip();
    let hosts = hosts.join(",");
    let ports = ports.join(",");
    let mut pairs = vec![
        ("user", user),
        ("password", password),
        ("host", &hosts),
        ("port", &ports),
        ("dbname", database),
    ];
    pairs.retain(|(_, value)| !value.is_empty());
    for parameter in query.split('&').filter(|it| !it.is_empty()) {
        pairs.push(match parameter.split_once('=') {
            Some(("ssl", "true")) => ("sslmode", "require"),
            Some(pair) => pair,
            None => return Err(invalid("has a parameter without =")),
        });
    }
    let decode = |(name, value)| {
        let name = percent_decode_str(name).decode_utf8_lossy().into_owned();
        (name, percent_decode_str(value).collect())
    };
    Ok(pairs.into_iter().map(decode).collect())
}

fn split_address(address: &str) -> (&str, &str) {
    match address.strip_prefix('[').and_then(|it| it.split_once(']')) {
        Some((host, rest)) => (host, rest.strip_prefix(':').unwrap_or(rest)),
        None => address.split_once(':').unwrap_or((address, "")),
    }
}

fn parse_keywords(mut text: &str) -> Option<Pairs> {
    let mut pairs = Pairs::new();
    loop {
        let (name, rest) = text.split_once('=')?;
        let name = name.trim_ascii();
        if !name.bytes().all(|it| it.is_ascii_lowercase() || it == b'_') {
            return None;
        }
        let mut rest = rest.trim_ascii_start().chars();
        pairs.push((name.to_owned(), take_value(&mut rest)?.into_bytes()));
        text = rest.as_str().trim_ascii_start();
        if text.is_empty() {
            return Some(pairs);
        }
    }
}

/// `None`: the closing quote is missing.
fn take_value(text: &mut Chars<'_>) -> Option<String> {
    let is_quoted = text.as_str().starts_with('\'');
    if is_quoted {
        text.next();
    }
    let mut value = String::new();
    while let Some(character) = text.next() {
        match character {
            '\\' => value.extend(text.next()),
            '\'' if is_quoted => return Some(value),
            _ if character.is_ascii_whitespace() && !is_quoted => break,
            _ => value.push(character),
        }
    }
    (!is_quoted).then_some(value)
}
