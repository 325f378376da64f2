"""The files of TLS and tokens. Errors never show their content."""

import re
import ssl
from codecs import BOM_UTF8, BOM_UTF16_BE, BOM_UTF16_LE
from pathlib import Path

import grpc

from ._core.errors import ReckonError, invalid
from ._core.url import Url


def load_credentials(url: Url) -> grpc.ChannelCredentials | None:
    """Reads and checks all files. For an invalid one, gRPC itself would only report that it cannot connect."""
    if not url.tls:
        return None
    roots = key = chain = None
    checker = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if ca_file := url.ca_file or ssl.get_default_verify_paths().cafile:
        roots = _read_file("ca_file", ca_file)
        if b"-----BEGIN CERTIFICATE-----" not in roots:
            raise invalid("ca_file", f"{ca_file!r} contains no certificate in PEM format")
    if url.certificate_file:
        key_file = url.key_file or url.certificate_file
        chain, key = _read_file("certificate_file", url.certificate_file), _read_file("key_file", key_file)
        try:
            checker.load_cert_chain(url.certificate_file, key_file, password="")
        except OSError:
            problem = f"{url.certificate_file!r} must have a PEM certificate, and {key_file!r} its unencrypted key"
            raise invalid("certificate_file", problem) from None
    tls = grpc.ssl_channel_credentials(roots, key, chain)
    if not read_headers(url):
        return tls
    return grpc.composite_channel_credentials(tls, grpc.metadata_call_credentials(_HeaderSource(url), "reckon"))


def read_headers(url: Url) -> tuple[tuple[str, str], ...]:
    headers = [("reckon-store", url.store)] if url.store else []
    if url.token_file:
        content = _read_file("token_file", url.token_file)
        # PowerShell writes UTF-16.
        token = content.decode("utf-16" if content[:2] in (BOM_UTF16_LE, BOM_UTF16_BE) else "ascii", "replace").strip()
        if not re.fullmatch("[!-~]+", token):
            raise invalid("token_file", f"{url.token_file!r} must contain one token of printable ASCII")
        headers.append(("authorization", f"Bearer {token}"))
    return tuple(headers)


class _HeaderSource(grpc.AuthMetadataPlugin):
    """gRPC runs this in a thread for each call, also for those of raw stubs."""

    def __init__(self, url: Url) -> None:
        self._url = url

    def __call__(self, context: grpc.AuthMetadataContext, callback: grpc.AuthMetadataPluginCallback) -> None:
        try:
            callback(read_headers(self._url), None)
        except ReckonError as error:
            callback((), error)


def _read_file(field: str, path: str) -> bytes:
    try:
        if Path(path).is_fifo():
            raise invalid(field, f"{path!r} is a pipe, but must be a file, because it is read repeatedly")
        return Path(path).read_bytes().removeprefix(BOM_UTF8)
    except OSError as error:
        # A JWT begins like this: the user has given the token in place of its file.
        shown = "(a token, not a path)" if path.startswith("eyJ") else repr(path)
        raise invalid(field, f"{shown} cannot be read: {error.strerror}") from None
