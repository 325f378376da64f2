from reckon.v1 import rights_pb2 as _rights_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class VerifyTokenRequest(_message.Message):
    __slots__ = ("token",)
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    token: bytes
    def __init__(self, token: _Optional[bytes] = ...) -> None: ...

class VerifyTokenResponse(_message.Message):
    __slots__ = ("token",)
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    token: VerifiedToken
    def __init__(self, token: _Optional[_Union[VerifiedToken, _Mapping]] = ...) -> None: ...

class VerifiedToken(_message.Message):
    __slots__ = ("id", "caller", "issuers", "expiry_us", "verified_us")
    ID_FIELD_NUMBER: _ClassVar[int]
    CALLER_FIELD_NUMBER: _ClassVar[int]
    ISSUERS_FIELD_NUMBER: _ClassVar[int]
    EXPIRY_US_FIELD_NUMBER: _ClassVar[int]
    VERIFIED_US_FIELD_NUMBER: _ClassVar[int]
    id: str
    caller: str
    issuers: _containers.RepeatedScalarFieldContainer[str]
    expiry_us: int
    verified_us: int
    def __init__(self, id: _Optional[str] = ..., caller: _Optional[str] = ..., issuers: _Optional[_Iterable[str]] = ..., expiry_us: _Optional[int] = ..., verified_us: _Optional[int] = ...) -> None: ...

class AuthorizeRequest(_message.Message):
    __slots__ = ("token", "action", "resource")
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    RESOURCE_FIELD_NUMBER: _ClassVar[int]
    token: bytes
    action: str
    resource: str
    def __init__(self, token: _Optional[bytes] = ..., action: _Optional[str] = ..., resource: _Optional[str] = ...) -> None: ...

class AuthorizeResponse(_message.Message):
    __slots__ = ("token", "action", "resource")
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    RESOURCE_FIELD_NUMBER: _ClassVar[int]
    token: VerifiedToken
    action: str
    resource: str
    def __init__(self, token: _Optional[_Union[VerifiedToken, _Mapping]] = ..., action: _Optional[str] = ..., resource: _Optional[str] = ...) -> None: ...

class RevocationTarget(_message.Message):
    __slots__ = ("token_id", "issuer", "issued_before_us")
    TOKEN_ID_FIELD_NUMBER: _ClassVar[int]
    ISSUER_FIELD_NUMBER: _ClassVar[int]
    ISSUED_BEFORE_US_FIELD_NUMBER: _ClassVar[int]
    token_id: str
    issuer: str
    issued_before_us: int
    def __init__(self, token_id: _Optional[str] = ..., issuer: _Optional[str] = ..., issued_before_us: _Optional[int] = ...) -> None: ...

class Revocation(_message.Message):
    __slots__ = ("target", "reason", "revoked_by", "revoked_us", "expiry_us")
    TARGET_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    REVOKED_BY_FIELD_NUMBER: _ClassVar[int]
    REVOKED_US_FIELD_NUMBER: _ClassVar[int]
    EXPIRY_US_FIELD_NUMBER: _ClassVar[int]
    target: RevocationTarget
    reason: str
    revoked_by: str
    revoked_us: int
    expiry_us: int
    def __init__(self, target: _Optional[_Union[RevocationTarget, _Mapping]] = ..., reason: _Optional[str] = ..., revoked_by: _Optional[str] = ..., revoked_us: _Optional[int] = ..., expiry_us: _Optional[int] = ...) -> None: ...

class RevokeRequest(_message.Message):
    __slots__ = ("target", "reason", "expiry_us", "accept_unmatched")
    TARGET_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    EXPIRY_US_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_UNMATCHED_FIELD_NUMBER: _ClassVar[int]
    target: RevocationTarget
    reason: str
    expiry_us: int
    accept_unmatched: bool
    def __init__(self, target: _Optional[_Union[RevocationTarget, _Mapping]] = ..., reason: _Optional[str] = ..., expiry_us: _Optional[int] = ..., accept_unmatched: _Optional[bool] = ...) -> None: ...

class RevokeResponse(_message.Message):
    __slots__ = ("revocation", "notice")
    REVOCATION_FIELD_NUMBER: _ClassVar[int]
    NOTICE_FIELD_NUMBER: _ClassVar[int]
    revocation: Revocation
    notice: str
    def __init__(self, revocation: _Optional[_Union[Revocation, _Mapping]] = ..., notice: _Optional[str] = ...) -> None: ...

class ListRevocationsRequest(_message.Message):
    __slots__ = ("page_size", "page_token")
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    page_size: int
    page_token: str
    def __init__(self, page_size: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListRevocationsResponse(_message.Message):
    __slots__ = ("revocations", "next_page_token")
    REVOCATIONS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    revocations: _containers.RepeatedCompositeFieldContainer[Revocation]
    next_page_token: str
    def __init__(self, revocations: _Optional[_Iterable[_Union[Revocation, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class CheckRevocationRequest(_message.Message):
    __slots__ = ("target",)
    TARGET_FIELD_NUMBER: _ClassVar[int]
    target: RevocationTarget
    def __init__(self, target: _Optional[_Union[RevocationTarget, _Mapping]] = ...) -> None: ...

class CheckRevocationResponse(_message.Message):
    __slots__ = ("revocation",)
    REVOCATION_FIELD_NUMBER: _ClassVar[int]
    revocation: Revocation
    def __init__(self, revocation: _Optional[_Union[Revocation, _Mapping]] = ...) -> None: ...

class UndoRevocationRequest(_message.Message):
    __slots__ = ("target",)
    TARGET_FIELD_NUMBER: _ClassVar[int]
    target: RevocationTarget
    def __init__(self, target: _Optional[_Union[RevocationTarget, _Mapping]] = ...) -> None: ...

class UndoRevocationResponse(_message.Message):
    __slots__ = ("undone",)
    UNDONE_FIELD_NUMBER: _ClassVar[int]
    undone: bool
    def __init__(self, undone: _Optional[bool] = ...) -> None: ...
