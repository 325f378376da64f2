from reckon.v1 import event_pb2 as _event_pb2
from reckon.v1 import rights_pb2 as _rights_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Enforcement(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ENFORCEMENT_UNSPECIFIED: _ClassVar[Enforcement]
    ENFORCEMENT_NONE: _ClassVar[Enforcement]
    ENFORCEMENT_WARN: _ClassVar[Enforcement]
    ENFORCEMENT_REJECT: _ClassVar[Enforcement]
ENFORCEMENT_UNSPECIFIED: Enforcement
ENFORCEMENT_NONE: Enforcement
ENFORCEMENT_WARN: Enforcement
ENFORCEMENT_REJECT: Enforcement

class SchemaDefinition(_message.Message):
    __slots__ = ("description", "json_schema", "rules", "upcasts")
    DESCRIPTION_FIELD_NUMBER: _ClassVar[int]
    JSON_SCHEMA_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    UPCASTS_FIELD_NUMBER: _ClassVar[int]
    description: str
    json_schema: str
    rules: _containers.RepeatedScalarFieldContainer[str]
    upcasts: _containers.RepeatedCompositeFieldContainer[UpcastStep]
    def __init__(self, description: _Optional[str] = ..., json_schema: _Optional[str] = ..., rules: _Optional[_Iterable[str]] = ..., upcasts: _Optional[_Iterable[_Union[UpcastStep, _Mapping]]] = ...) -> None: ...

class UpcastStep(_message.Message):
    __slots__ = ("from_version", "transform")
    FROM_VERSION_FIELD_NUMBER: _ClassVar[int]
    TRANSFORM_FIELD_NUMBER: _ClassVar[int]
    from_version: int
    transform: str
    def __init__(self, from_version: _Optional[int] = ..., transform: _Optional[str] = ...) -> None: ...

class Schema(_message.Message):
    __slots__ = ("event_type", "version", "definition", "registered_at_us", "enforcement")
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    REGISTERED_AT_US_FIELD_NUMBER: _ClassVar[int]
    ENFORCEMENT_FIELD_NUMBER: _ClassVar[int]
    event_type: str
    version: int
    definition: SchemaDefinition
    registered_at_us: int
    enforcement: Enforcement
    def __init__(self, event_type: _Optional[str] = ..., version: _Optional[int] = ..., definition: _Optional[_Union[SchemaDefinition, _Mapping]] = ..., registered_at_us: _Optional[int] = ..., enforcement: _Optional[_Union[Enforcement, str]] = ...) -> None: ...

class SchemaInfo(_message.Message):
    __slots__ = ("event_type", "versions", "enforcement", "registered_at_us")
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    VERSIONS_FIELD_NUMBER: _ClassVar[int]
    ENFORCEMENT_FIELD_NUMBER: _ClassVar[int]
    REGISTERED_AT_US_FIELD_NUMBER: _ClassVar[int]
    event_type: str
    versions: _containers.RepeatedScalarFieldContainer[int]
    enforcement: Enforcement
    registered_at_us: int
    def __init__(self, event_type: _Optional[str] = ..., versions: _Optional[_Iterable[int]] = ..., enforcement: _Optional[_Union[Enforcement, str]] = ..., registered_at_us: _Optional[int] = ...) -> None: ...

class SchemaViolation(_message.Message):
    __slots__ = ("path", "message")
    PATH_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    path: str
    message: str
    def __init__(self, path: _Optional[str] = ..., message: _Optional[str] = ...) -> None: ...

class RegisterSchemaRequest(_message.Message):
    __slots__ = ("event_type", "version", "definition", "enforcement")
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    ENFORCEMENT_FIELD_NUMBER: _ClassVar[int]
    event_type: str
    version: int
    definition: SchemaDefinition
    enforcement: Enforcement
    def __init__(self, event_type: _Optional[str] = ..., version: _Optional[int] = ..., definition: _Optional[_Union[SchemaDefinition, _Mapping]] = ..., enforcement: _Optional[_Union[Enforcement, str]] = ...) -> None: ...

class RegisterSchemaResponse(_message.Message):
    __slots__ = ("schema", "created", "ignored", "notices")
    SCHEMA_FIELD_NUMBER: _ClassVar[int]
    CREATED_FIELD_NUMBER: _ClassVar[int]
    IGNORED_FIELD_NUMBER: _ClassVar[int]
    NOTICES_FIELD_NUMBER: _ClassVar[int]
    schema: Schema
    created: bool
    ignored: _containers.RepeatedScalarFieldContainer[str]
    notices: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, schema: _Optional[_Union[Schema, _Mapping]] = ..., created: _Optional[bool] = ..., ignored: _Optional[_Iterable[str]] = ..., notices: _Optional[_Iterable[str]] = ...) -> None: ...

class UnregisterSchemaRequest(_message.Message):
    __slots__ = ("event_type",)
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    event_type: str
    def __init__(self, event_type: _Optional[str] = ...) -> None: ...

class UnregisterSchemaResponse(_message.Message):
    __slots__ = ("versions",)
    VERSIONS_FIELD_NUMBER: _ClassVar[int]
    versions: int
    def __init__(self, versions: _Optional[int] = ...) -> None: ...

class SetEnforcementRequest(_message.Message):
    __slots__ = ("event_type", "enforcement")
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    ENFORCEMENT_FIELD_NUMBER: _ClassVar[int]
    event_type: str
    enforcement: Enforcement
    def __init__(self, event_type: _Optional[str] = ..., enforcement: _Optional[_Union[Enforcement, str]] = ...) -> None: ...

class SetEnforcementResponse(_message.Message):
    __slots__ = ("changed",)
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    changed: bool
    def __init__(self, changed: _Optional[bool] = ...) -> None: ...

class GetSchemaRequest(_message.Message):
    __slots__ = ("event_type", "version")
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    event_type: str
    version: int
    def __init__(self, event_type: _Optional[str] = ..., version: _Optional[int] = ...) -> None: ...

class GetSchemaResponse(_message.Message):
    __slots__ = ("schema",)
    SCHEMA_FIELD_NUMBER: _ClassVar[int]
    schema: Schema
    def __init__(self, schema: _Optional[_Union[Schema, _Mapping]] = ...) -> None: ...

class ListSchemasRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListSchemasResponse(_message.Message):
    __slots__ = ("schemas",)
    SCHEMAS_FIELD_NUMBER: _ClassVar[int]
    schemas: _containers.RepeatedCompositeFieldContainer[SchemaInfo]
    def __init__(self, schemas: _Optional[_Iterable[_Union[SchemaInfo, _Mapping]]] = ...) -> None: ...

class GetSchemaVersionRequest(_message.Message):
    __slots__ = ("event_type",)
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    event_type: str
    def __init__(self, event_type: _Optional[str] = ...) -> None: ...

class GetSchemaVersionResponse(_message.Message):
    __slots__ = ("version", "registered_at_us")
    VERSION_FIELD_NUMBER: _ClassVar[int]
    REGISTERED_AT_US_FIELD_NUMBER: _ClassVar[int]
    version: int
    registered_at_us: int
    def __init__(self, version: _Optional[int] = ..., registered_at_us: _Optional[int] = ...) -> None: ...

class ValidateEventRequest(_message.Message):
    __slots__ = ("event", "stream_id")
    EVENT_FIELD_NUMBER: _ClassVar[int]
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    event: _event_pb2.NewEvent
    stream_id: str
    def __init__(self, event: _Optional[_Union[_event_pb2.NewEvent, _Mapping]] = ..., stream_id: _Optional[str] = ...) -> None: ...

class ValidateEventResponse(_message.Message):
    __slots__ = ("violation", "schema_version")
    VIOLATION_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_VERSION_FIELD_NUMBER: _ClassVar[int]
    violation: SchemaViolation
    schema_version: int
    def __init__(self, violation: _Optional[_Union[SchemaViolation, _Mapping]] = ..., schema_version: _Optional[int] = ...) -> None: ...

class UpcastEventRequest(_message.Message):
    __slots__ = ("event", "stream_id")
    EVENT_FIELD_NUMBER: _ClassVar[int]
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    event: _event_pb2.NewEvent
    stream_id: str
    def __init__(self, event: _Optional[_Union[_event_pb2.NewEvent, _Mapping]] = ..., stream_id: _Optional[str] = ...) -> None: ...

class UpcastEventResponse(_message.Message):
    __slots__ = ("data", "metadata", "schema_version", "failure", "incomplete")
    DATA_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_VERSION_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    INCOMPLETE_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    metadata: bytes
    schema_version: int
    failure: str
    incomplete: str
    def __init__(self, data: _Optional[bytes] = ..., metadata: _Optional[bytes] = ..., schema_version: _Optional[int] = ..., failure: _Optional[str] = ..., incomplete: _Optional[str] = ...) -> None: ...
