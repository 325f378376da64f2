//! Chooses the TLS of a connection. It checks at least what libpq would, and by default more.

use std::path::Path;

use tokio_postgres::config::SslMode;

use super::super::tls::{TlsSettings, Verification};
use super::hosts::Host;
use super::parameters::Parameters;
use crate::problem::{Cause, Problem};

/// `ca_file` is that of the command line.
pub fn choose(
    parameters: &Parameters<'_>,
    host: &Host,
    ca_file: Option<&Path>,
) -> Result<(SslMode, TlsSettings), Problem> {
    let trusts_system = parameters.get("sslrootcert") == Some("system");
    let has_url_ca =
        parameters.get("sslrootcert").is_some() && !parameters.is_variable("sslrootcert");
    let names_authorities = ca_file.is_some() || has_url_ca;
    // A variable does not weaken what the URL or the command line demands.
    let is_overruled = names_authorities && parameters.is_variable("sslmode");
    let named = parameters.get("sslmode").filter(|_| !is_overruled);
    let root_file = match named {
        Some(_) => parameters.file("sslrootcert", ".postgresql/root.crt"),
        // In its default mode, libpq connects also if the file of the home folder is for another server.
        None => parameters.get("sslrootcert").map(Into::into),
    };
    let authorities = ca_file.map(Path::to_owned).or(root_file.filter(|_| !trusts_system));
    let default = if host.is_loopback() && !names_authorities { "prefer" } else { "verify-full" };
    let chosen = match named.unwrap_or(default) {
        "disable" => (SslMode::Disable, Verification::None),
        "allow" | "prefer" if !names_authorities => (SslMode::Prefer, Verification::None),
        "allow" | "prefer" | "require" | "verify-ca" if authorities.is_some() => {
            (SslMode::Require, Verification::Chain)
        }
        "allow" | "prefer" | "require" => (SslMode::Require, Verification::None),
        // A public CA signs for every owner of a name.
        "verify-ca" | "verify-full" => (SslMode::Require, Verification::Name),
        other => {
            let modes = "verify-full, verify-ca, require, prefer or disable";
            return Err(parameters.refuse("sslmode", format!("is {other:?}, must be {modes}")));
        }
    };
    let (mode, verification) =
        if trusts_system { (SslMode::Require, Verification::Name) } else { chosen };
    // PostgreSQL has no TLS on sockets.
    if host.is_socket() || mode == SslMode::Disable {
        return Ok((SslMode::Disable, TlsSettings::default()));
    }
    if verification != Verification::None
        && let Some(file) = parameters.file("sslcrl", ".postgresql/root.crl")
    {
        let file = file.display();
        return Err(Cause::InvalidSetting
            .with(format!("{file} lists revoked certificates, which the sink does not support")));
    }
    let certificate = parameters.file("sslcert", ".postgresql/postgresql.crt");
    let key = parameters.file("sslkey", ".postgresql/postgresql.key");
    Ok((mode, TlsSettings { verification, authorities, certificate, key }))
}
