from reckon.v1 import rights_pb2 as _rights_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class DataPlace(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    DATA_PLACE_UNSPECIFIED: _ClassVar[DataPlace]
    DATA_PLACE_EVENTS: _ClassVar[DataPlace]
    DATA_PLACE_SNAPSHOTS: _ClassVar[DataPlace]
    DATA_PLACE_ARCHIVES: _ClassVar[DataPlace]
    DATA_PLACE_COPIES: _ClassVar[DataPlace]
    DATA_PLACE_FURTHER_STREAMS: _ClassVar[DataPlace]
DATA_PLACE_UNSPECIFIED: DataPlace
DATA_PLACE_EVENTS: DataPlace
DATA_PLACE_SNAPSHOTS: DataPlace
DATA_PLACE_ARCHIVES: DataPlace
DATA_PLACE_COPIES: DataPlace
DATA_PLACE_FURTHER_STREAMS: DataPlace

class EncryptionRule(_message.Message):
    __slots__ = ("stream_id", "prefix", "key")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    prefix: str
    key: str
    def __init__(self, stream_id: _Optional[str] = ..., prefix: _Optional[str] = ..., key: _Optional[str] = ...) -> None: ...

class EncryptionKey(_message.Message):
    __slots__ = ("name", "erased", "created_at_us", "erased_at_us", "master_key_id")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ERASED_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_US_FIELD_NUMBER: _ClassVar[int]
    ERASED_AT_US_FIELD_NUMBER: _ClassVar[int]
    MASTER_KEY_ID_FIELD_NUMBER: _ClassVar[int]
    name: str
    erased: bool
    created_at_us: int
    erased_at_us: int
    master_key_id: str
    def __init__(self, name: _Optional[str] = ..., erased: _Optional[bool] = ..., created_at_us: _Optional[int] = ..., erased_at_us: _Optional[int] = ..., master_key_id: _Optional[str] = ...) -> None: ...

class EncryptRequest(_message.Message):
    __slots__ = ("rule",)
    RULE_FIELD_NUMBER: _ClassVar[int]
    rule: EncryptionRule
    def __init__(self, rule: _Optional[_Union[EncryptionRule, _Mapping]] = ...) -> None: ...

class EncryptResponse(_message.Message):
    __slots__ = ("changed", "plain_events", "complete", "replaces_key")
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    PLAIN_EVENTS_FIELD_NUMBER: _ClassVar[int]
    COMPLETE_FIELD_NUMBER: _ClassVar[int]
    REPLACES_KEY_FIELD_NUMBER: _ClassVar[int]
    changed: bool
    plain_events: bool
    complete: bool
    replaces_key: bool
    def __init__(self, changed: _Optional[bool] = ..., plain_events: _Optional[bool] = ..., complete: _Optional[bool] = ..., replaces_key: _Optional[bool] = ...) -> None: ...

class ExamineEncryptionRuleRequest(_message.Message):
    __slots__ = ("rule",)
    RULE_FIELD_NUMBER: _ClassVar[int]
    rule: EncryptionRule
    def __init__(self, rule: _Optional[_Union[EncryptionRule, _Mapping]] = ...) -> None: ...

class ExamineEncryptionRuleResponse(_message.Message):
    __slots__ = ("uncovered", "replaced_key")
    UNCOVERED_FIELD_NUMBER: _ClassVar[int]
    REPLACED_KEY_FIELD_NUMBER: _ClassVar[int]
    uncovered: _containers.RepeatedCompositeFieldContainer[UncoveredData]
    replaced_key: str
    def __init__(self, uncovered: _Optional[_Iterable[_Union[UncoveredData, _Mapping]]] = ..., replaced_key: _Optional[str] = ...) -> None: ...

class UncoveredData(_message.Message):
    __slots__ = ("place", "stream_id", "unexamined")
    PLACE_FIELD_NUMBER: _ClassVar[int]
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    UNEXAMINED_FIELD_NUMBER: _ClassVar[int]
    place: DataPlace
    stream_id: str
    unexamined: bool
    def __init__(self, place: _Optional[_Union[DataPlace, str]] = ..., stream_id: _Optional[str] = ..., unexamined: _Optional[bool] = ...) -> None: ...

class RemoveEncryptionRuleRequest(_message.Message):
    __slots__ = ("rule",)
    RULE_FIELD_NUMBER: _ClassVar[int]
    rule: EncryptionRule
    def __init__(self, rule: _Optional[_Union[EncryptionRule, _Mapping]] = ...) -> None: ...

class RemoveEncryptionRuleResponse(_message.Message):
    __slots__ = ("changed",)
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    changed: bool
    def __init__(self, changed: _Optional[bool] = ...) -> None: ...

class ListEncryptionRulesRequest(_message.Message):
    __slots__ = ("page_token",)
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    page_token: str
    def __init__(self, page_token: _Optional[str] = ...) -> None: ...

class ListEncryptionRulesResponse(_message.Message):
    __slots__ = ("rules", "next_page_token")
    RULES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    rules: _containers.RepeatedCompositeFieldContainer[EncryptionRule]
    next_page_token: str
    def __init__(self, rules: _Optional[_Iterable[_Union[EncryptionRule, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class GetKeyRequest(_message.Message):
    __slots__ = ("key", "stream_id")
    KEY_FIELD_NUMBER: _ClassVar[int]
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    key: str
    stream_id: str
    def __init__(self, key: _Optional[str] = ..., stream_id: _Optional[str] = ...) -> None: ...

class GetKeyResponse(_message.Message):
    __slots__ = ("key",)
    KEY_FIELD_NUMBER: _ClassVar[int]
    key: EncryptionKey
    def __init__(self, key: _Optional[_Union[EncryptionKey, _Mapping]] = ...) -> None: ...

class ListKeysRequest(_message.Message):
    __slots__ = ("prefix", "page_token")
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    prefix: str
    page_token: str
    def __init__(self, prefix: _Optional[str] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListKeysResponse(_message.Message):
    __slots__ = ("keys", "next_page_token")
    KEYS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    keys: _containers.RepeatedCompositeFieldContainer[EncryptionKey]
    next_page_token: str
    def __init__(self, keys: _Optional[_Iterable[_Union[EncryptionKey, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class RenewKeyRequest(_message.Message):
    __slots__ = ("key",)
    KEY_FIELD_NUMBER: _ClassVar[int]
    key: str
    def __init__(self, key: _Optional[str] = ...) -> None: ...

class RenewKeyResponse(_message.Message):
    __slots__ = ("changed",)
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    changed: bool
    def __init__(self, changed: _Optional[bool] = ...) -> None: ...

class KeyStatusRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class KeyStatusResponse(_message.Message):
    __slots__ = ("keys", "erased_keys", "erasures_since_rotation", "master_keys", "locations", "problems")
    KEYS_FIELD_NUMBER: _ClassVar[int]
    ERASED_KEYS_FIELD_NUMBER: _ClassVar[int]
    ERASURES_SINCE_ROTATION_FIELD_NUMBER: _ClassVar[int]
    MASTER_KEYS_FIELD_NUMBER: _ClassVar[int]
    LOCATIONS_FIELD_NUMBER: _ClassVar[int]
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    keys: int
    erased_keys: int
    erasures_since_rotation: int
    master_keys: _containers.RepeatedCompositeFieldContainer[MasterKeyStatus]
    locations: _containers.RepeatedCompositeFieldContainer[KeyLocation]
    problems: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, keys: _Optional[int] = ..., erased_keys: _Optional[int] = ..., erasures_since_rotation: _Optional[int] = ..., master_keys: _Optional[_Iterable[_Union[MasterKeyStatus, _Mapping]]] = ..., locations: _Optional[_Iterable[_Union[KeyLocation, _Mapping]]] = ..., problems: _Optional[_Iterable[str]] = ...) -> None: ...

class MasterKeyStatus(_message.Message):
    __slots__ = ("id", "file", "current", "keys", "missing_on", "needed_by")
    ID_FIELD_NUMBER: _ClassVar[int]
    FILE_FIELD_NUMBER: _ClassVar[int]
    CURRENT_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    MISSING_ON_FIELD_NUMBER: _ClassVar[int]
    NEEDED_BY_FIELD_NUMBER: _ClassVar[int]
    id: str
    file: str
    current: bool
    keys: int
    missing_on: _containers.RepeatedScalarFieldContainer[str]
    needed_by: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, id: _Optional[str] = ..., file: _Optional[str] = ..., current: _Optional[bool] = ..., keys: _Optional[int] = ..., missing_on: _Optional[_Iterable[str]] = ..., needed_by: _Optional[_Iterable[str]] = ...) -> None: ...

class KeyLocation(_message.Message):
    __slots__ = ("url", "problem", "versioned")
    URL_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    VERSIONED_FIELD_NUMBER: _ClassVar[int]
    url: str
    problem: str
    versioned: bool
    def __init__(self, url: _Optional[str] = ..., problem: _Optional[str] = ..., versioned: _Optional[bool] = ...) -> None: ...

class ForgetLocationRequest(_message.Message):
    __slots__ = ("url",)
    URL_FIELD_NUMBER: _ClassVar[int]
    url: str
    def __init__(self, url: _Optional[str] = ...) -> None: ...

class ForgetLocationResponse(_message.Message):
    __slots__ = ("changed",)
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    changed: bool
    def __init__(self, changed: _Optional[bool] = ...) -> None: ...

class EraseRequest(_message.Message):
    __slots__ = ("key", "stream_id", "accept_uncovered")
    KEY_FIELD_NUMBER: _ClassVar[int]
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_UNCOVERED_FIELD_NUMBER: _ClassVar[int]
    key: str
    stream_id: str
    accept_uncovered: bool
    def __init__(self, key: _Optional[str] = ..., stream_id: _Optional[str] = ..., accept_uncovered: _Optional[bool] = ...) -> None: ...

class EraseResponse(_message.Message):
    __slots__ = ("key", "changed", "readable_events", "backup_locations", "restored", "uncovered", "examined", "versioned_locations")
    KEY_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    READABLE_EVENTS_FIELD_NUMBER: _ClassVar[int]
    BACKUP_LOCATIONS_FIELD_NUMBER: _ClassVar[int]
    RESTORED_FIELD_NUMBER: _ClassVar[int]
    UNCOVERED_FIELD_NUMBER: _ClassVar[int]
    EXAMINED_FIELD_NUMBER: _ClassVar[int]
    VERSIONED_LOCATIONS_FIELD_NUMBER: _ClassVar[int]
    key: EncryptionKey
    changed: bool
    readable_events: bool
    backup_locations: int
    restored: bool
    uncovered: _containers.RepeatedCompositeFieldContainer[UncoveredData]
    examined: bool
    versioned_locations: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, key: _Optional[_Union[EncryptionKey, _Mapping]] = ..., changed: _Optional[bool] = ..., readable_events: _Optional[bool] = ..., backup_locations: _Optional[int] = ..., restored: _Optional[bool] = ..., uncovered: _Optional[_Iterable[_Union[UncoveredData, _Mapping]]] = ..., examined: _Optional[bool] = ..., versioned_locations: _Optional[_Iterable[str]] = ...) -> None: ...
