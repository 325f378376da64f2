"""The URL of a store. Errors do not repeat the parts in which a user may have put a secret."""

import re
from dataclasses import dataclass
from ipaddress import IPv6Address, ip_address
from urllib.parse import unquote

from . import limits
from .errors import invalid

_PARAMETERS = ("ca_file", "token_file", "certificate_file", "key_file", "server_name", "store", "timeout", "multiplex")
_UNITS_S = {"ms": 0.001, "s": 1, "m": 60}


@dataclass(frozen=True)
class Url:
    addresses: tuple[str, ...]
    tls: bool
    timeout_s: float
    ca_file: str | None = None
    token_file: str | None = None
    certificate_file: str | None = None
    key_file: str | None = None
    server_name: str | None = None
    store: str | None = None
    multiplex: bool = True


def parse_url(text: str) -> Url:
    scheme, _, rest = text.partition("://")
    hosts, _, query = rest.partition("?")
    hosts = hosts.removesuffix("/")
    if scheme not in ("reckon", "reckons"):
        raise invalid("url", "must begin with reckon:// or reckons://")
    # The query may be the rest of a password with a question mark.
    if "@" in hosts or ("@" in query and query.partition("=")[0] not in _PARAMETERS):
        raise invalid("url", "must not have a user or password; use token_file or certificate_file")
    if "/" in hosts or "#" in rest:
        raise invalid("url", "must not have a path or a fragment")
    values: dict[str, str] = {}
    for pair in query.split("&") if query else ():
        name, _, value = pair.partition("=")
        if name not in _PARAMETERS:
            raise invalid("url", f"has the unknown parameter {name[:20]!r}; known are {', '.join(_PARAMETERS)}")
        if name in values or not value:
            raise invalid(name, "must have exactly one value")
        values[name] = unquote(value)
        if name in ("store", "server_name") and not re.fullmatch("[!-~]+", values[name]):
            raise invalid(name, f"is {values[name]!r}, but must be printable ASCII without spaces")
    if "key_file" in values and "certificate_file" not in values:
        raise invalid("key_file", "needs certificate_file")
    timeout_s = _parse_timeout(values.pop("timeout")) if "timeout" in values else limits.TIMEOUT_DEFAULT_S
    if (multiplex := values.pop("multiplex", "true")) not in ("true", "false"):
        raise invalid("multiplex", f"is {multiplex!r}, but must be true or false")
    addresses = tuple(map(_parse_address, hosts.split(",")))
    return Url(addresses, scheme == "reckons" or bool(values), timeout_s, **values, multiplex=multiplex == "true")


def is_loopback(address: str) -> bool:
    """Returns whether HOST:PORT is on this machine."""
    host = address.rpartition(":")[0].strip("[]")
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host.lower() == "localhost"


def _parse_address(text: str) -> str:
    error = invalid("host", f"is {text!r}, but must be a name, IPv4 or [IPv6], with an optional port from 1 to 65535")
    parts = re.fullmatch(r"([\w.-]+|\[(.+)\])(?::(\d{1,5}))?", text, re.ASCII)
    if not parts or not 1 <= (port := int(parts[3] or limits.PORT_DEFAULT)) <= 65535:
        raise error
    if parts[2]:
        try:
            IPv6Address(parts[2])
        except ValueError:
            raise error from None
    return f"{parts[1]}:{port}"


def _parse_timeout(text: str) -> float:
    parts = re.fullmatch(r"(\d{1,7}(?:\.\d+)?)(ms|s|m)", text, re.ASCII)
    if not parts or not float(parts[1]):
        raise invalid("timeout", f"is {text!r}, but must be above 0 with at most 7 digits, such as 500ms, 10s or 1m")
    return float(parts[1]) * _UNITS_S[parts[2]]
