"""An erasure removes the data of a snapshot, but not its metadata. So salted data is the key of the metadata."""

import base64
import hashlib
import hmac
import json
import secrets
import zlib
from typing import Any

from . import limits


def add_salt(data: bytes) -> bytes:
    """Appends random white space, which readers of JSON ignore."""
    return data + bytes(b" \t"[it % 2] for it in secrets.token_bytes(limits.SALT_BITS))


def hash_with(data: bytes, value: object) -> str:
    return hmac.digest(data, json.dumps(value).encode(), "sha256").hex()[: limits.STATE_DIGEST_DIGITS]


def encrypt_with(data: bytes, value: object) -> str:
    """Each salt may encrypt only one value."""
    return base64.b64encode(_mask(data, zlib.compress(json.dumps(value).encode()))).decode()


def decrypt_with(data: bytes, text: str) -> Any:
    return json.loads(zlib.decompress(_mask(data, base64.b64decode(text))))


def _mask(data: bytes, content: bytes) -> bytes:
    return bytes(byte ^ key for byte, key in zip(content, hashlib.shake_256(data).digest(len(content)), strict=True))
