//! Combines the lists `host`, `hostaddr` and `port`.

use std::fmt;
use std::net::IpAddr;

use super::invalid;
use super::parameters::Parameters;
use crate::problem::Problem;

const DEFAULT_PORT: u16 = 5432;

#[derive(Debug)]
pub struct Host {
    /// A name, an address, or the folder of a Unix socket.
    pub name: String,
    /// It replaces the lookup of the name.
    pub address: Option<IpAddr>,
    pub port: u16,
}

impl Host {
    /// At least one.
    pub fn list(parameters: &Parameters<'_>) -> Result<Vec<Self>, Problem> {
        let names = parameters.list("host");
        let addresses = parameters.list("hostaddr");
        let ports = parameters.list("port");
        let count = if names.is_empty() { addresses.len().max(1) } else { names.len() };
        let miscounted = |name, entries: usize| {
            Err(parameters.refuse(name, format!("has {entries} entries for {count} hosts")))
        };
        if !addresses.is_empty() && addresses.len() != count {
            return miscounted("hostaddr", addresses.len());
        }
        if ports.len() > 1 && ports.len() != count {
            return miscounted("port", ports.len());
        }
        let host = |index| {
            // The folder of libpq's default socket depends on its build.
            let name = entry(&names, index).or(entry(&addresses, index)).ok_or_else(|| {
                invalid("has no host: name it, or the folder of its socket, there or in PGHOST")
            })?;
            if name.starts_with('@') {
                return Err(parameters.refuse("host", "must not be an abstract socket"));
            }
            let address = entry(&addresses, index).map(str::parse).transpose();
            let address =
                address.map_err(|_| parameters.refuse("hostaddr", "must be an IP address"))?;
            // Without its value: in a URL that lacks the @, it is the password.
            let port = entry(&ports, index).map_or(Some(DEFAULT_PORT), |it| it.trim().parse().ok());
            let port = port.filter(|port| *port != 0);
            let port = port.ok_or_else(|| parameters.refuse("port", "must be from 1 to 65535"))?;
            Ok(Self { name: name.to_owned(), address, port })
        };
        (0..count).map(host).collect()
    }

    pub fn is_socket(&self) -> bool {
        self.name.starts_with('/') && self.address.is_none()
    }

    pub fn is_loopback(&self) -> bool {
        let is_loopback = |address: IpAddr| address.is_loopback();
        (self.name == "localhost" || self.name.parse().is_ok_and(is_loopback))
            && self.address.is_none_or(is_loopback)
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.name, self.port)?;
        self.address.map_or(Ok(()), |address| write!(f, " ({address})"))
    }
}

/// A single entry applies to all hosts.
fn entry<'a>(list: &[&'a str], index: usize) -> Option<&'a str> {
    list.get(index).or(list.first()).copied().filter(|it| !it.is_empty())
}
