from reckon.v1 import event_pb2 as _event_pb2
from reckon.v1 import rights_pb2 as _rights_pb2
from reckon.v1 import streams_pb2 as _streams_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class GraphFormat(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    GRAPH_FORMAT_UNSPECIFIED: _ClassVar[GraphFormat]
    GRAPH_FORMAT_MESSAGE: _ClassVar[GraphFormat]
    GRAPH_FORMAT_DOT: _ClassVar[GraphFormat]
    GRAPH_FORMAT_MERMAID: _ClassVar[GraphFormat]
GRAPH_FORMAT_UNSPECIFIED: GraphFormat
GRAPH_FORMAT_MESSAGE: GraphFormat
GRAPH_FORMAT_DOT: GraphFormat
GRAPH_FORMAT_MERMAID: GraphFormat

class EffectsRequest(_message.Message):
    __slots__ = ("event_id", "page_size", "page_token", "include_system", "consistency")
    EVENT_ID_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_SYSTEM_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    event_id: str
    page_size: int
    page_token: str
    include_system: bool
    consistency: _streams_pb2.Consistency
    def __init__(self, event_id: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., include_system: _Optional[bool] = ..., consistency: _Optional[_Union[_streams_pb2.Consistency, _Mapping]] = ...) -> None: ...

class EffectsResponse(_message.Message):
    __slots__ = ("events", "next_page_token", "removed", "doubt")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    DOUBT_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[_event_pb2.Event]
    next_page_token: str
    removed: _event_pb2.RemovedEvents
    doubt: bool
    def __init__(self, events: _Optional[_Iterable[_Union[_event_pb2.Event, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., removed: _Optional[_Union[_event_pb2.RemovedEvents, _Mapping]] = ..., doubt: _Optional[bool] = ...) -> None: ...

class CauseRequest(_message.Message):
    __slots__ = ("event_id", "include_system", "consistency")
    EVENT_ID_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_SYSTEM_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    event_id: str
    include_system: bool
    consistency: _streams_pb2.Consistency
    def __init__(self, event_id: _Optional[str] = ..., include_system: _Optional[bool] = ..., consistency: _Optional[_Union[_streams_pb2.Consistency, _Mapping]] = ...) -> None: ...

class CauseResponse(_message.Message):
    __slots__ = ("event",)
    EVENT_FIELD_NUMBER: _ClassVar[int]
    event: _event_pb2.Event
    def __init__(self, event: _Optional[_Union[_event_pb2.Event, _Mapping]] = ...) -> None: ...

class ChainRequest(_message.Message):
    __slots__ = ("event_id", "include_system", "consistency")
    EVENT_ID_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_SYSTEM_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    event_id: str
    include_system: bool
    consistency: _streams_pb2.Consistency
    def __init__(self, event_id: _Optional[str] = ..., include_system: _Optional[bool] = ..., consistency: _Optional[_Union[_streams_pb2.Consistency, _Mapping]] = ...) -> None: ...

class ChainResponse(_message.Message):
    __slots__ = ("events", "external_cause_id", "truncated", "cyclic", "removed", "doubt")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    EXTERNAL_CAUSE_ID_FIELD_NUMBER: _ClassVar[int]
    TRUNCATED_FIELD_NUMBER: _ClassVar[int]
    CYCLIC_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    DOUBT_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[_event_pb2.Event]
    external_cause_id: str
    truncated: bool
    cyclic: bool
    removed: _event_pb2.RemovedEvents
    doubt: bool
    def __init__(self, events: _Optional[_Iterable[_Union[_event_pb2.Event, _Mapping]]] = ..., external_cause_id: _Optional[str] = ..., truncated: _Optional[bool] = ..., cyclic: _Optional[bool] = ..., removed: _Optional[_Union[_event_pb2.RemovedEvents, _Mapping]] = ..., doubt: _Optional[bool] = ...) -> None: ...

class CorrelatedRequest(_message.Message):
    __slots__ = ("correlation_id", "page_size", "page_token", "include_system", "consistency")
    CORRELATION_ID_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_SYSTEM_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    correlation_id: str
    page_size: int
    page_token: str
    include_system: bool
    consistency: _streams_pb2.Consistency
    def __init__(self, correlation_id: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., include_system: _Optional[bool] = ..., consistency: _Optional[_Union[_streams_pb2.Consistency, _Mapping]] = ...) -> None: ...

class CorrelatedResponse(_message.Message):
    __slots__ = ("events", "next_page_token", "removed", "doubt")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    DOUBT_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[_event_pb2.Event]
    next_page_token: str
    removed: _event_pb2.RemovedEvents
    doubt: bool
    def __init__(self, events: _Optional[_Iterable[_Union[_event_pb2.Event, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., removed: _Optional[_Union[_event_pb2.RemovedEvents, _Mapping]] = ..., doubt: _Optional[bool] = ...) -> None: ...

class GraphRequest(_message.Message):
    __slots__ = ("event_id", "correlation_id", "since_us", "until_us", "nodes_max", "format", "types_only", "include_system", "consistency")
    EVENT_ID_FIELD_NUMBER: _ClassVar[int]
    CORRELATION_ID_FIELD_NUMBER: _ClassVar[int]
    SINCE_US_FIELD_NUMBER: _ClassVar[int]
    UNTIL_US_FIELD_NUMBER: _ClassVar[int]
    NODES_MAX_FIELD_NUMBER: _ClassVar[int]
    FORMAT_FIELD_NUMBER: _ClassVar[int]
    TYPES_ONLY_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_SYSTEM_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    event_id: str
    correlation_id: str
    since_us: int
    until_us: int
    nodes_max: int
    format: GraphFormat
    types_only: bool
    include_system: bool
    consistency: _streams_pb2.Consistency
    def __init__(self, event_id: _Optional[str] = ..., correlation_id: _Optional[str] = ..., since_us: _Optional[int] = ..., until_us: _Optional[int] = ..., nodes_max: _Optional[int] = ..., format: _Optional[_Union[GraphFormat, str]] = ..., types_only: _Optional[bool] = ..., include_system: _Optional[bool] = ..., consistency: _Optional[_Union[_streams_pb2.Consistency, _Mapping]] = ...) -> None: ...

class GraphResponse(_message.Message):
    __slots__ = ("graph", "text", "node_count", "edge_count", "truncated", "removed", "doubt")
    GRAPH_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    NODE_COUNT_FIELD_NUMBER: _ClassVar[int]
    EDGE_COUNT_FIELD_NUMBER: _ClassVar[int]
    TRUNCATED_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    DOUBT_FIELD_NUMBER: _ClassVar[int]
    graph: CausationGraph
    text: str
    node_count: int
    edge_count: int
    truncated: bool
    removed: _event_pb2.RemovedEvents
    doubt: bool
    def __init__(self, graph: _Optional[_Union[CausationGraph, _Mapping]] = ..., text: _Optional[str] = ..., node_count: _Optional[int] = ..., edge_count: _Optional[int] = ..., truncated: _Optional[bool] = ..., removed: _Optional[_Union[_event_pb2.RemovedEvents, _Mapping]] = ..., doubt: _Optional[bool] = ...) -> None: ...

class CausationGraph(_message.Message):
    __slots__ = ("nodes", "edges", "root_ids", "leaf_ids", "depth", "cycles", "topological_order")
    NODES_FIELD_NUMBER: _ClassVar[int]
    EDGES_FIELD_NUMBER: _ClassVar[int]
    ROOT_IDS_FIELD_NUMBER: _ClassVar[int]
    LEAF_IDS_FIELD_NUMBER: _ClassVar[int]
    DEPTH_FIELD_NUMBER: _ClassVar[int]
    CYCLES_FIELD_NUMBER: _ClassVar[int]
    TOPOLOGICAL_ORDER_FIELD_NUMBER: _ClassVar[int]
    nodes: _containers.RepeatedCompositeFieldContainer[GraphNode]
    edges: _containers.RepeatedCompositeFieldContainer[GraphEdge]
    root_ids: _containers.RepeatedScalarFieldContainer[str]
    leaf_ids: _containers.RepeatedScalarFieldContainer[str]
    depth: int
    cycles: _containers.RepeatedCompositeFieldContainer[GraphCycle]
    topological_order: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, nodes: _Optional[_Iterable[_Union[GraphNode, _Mapping]]] = ..., edges: _Optional[_Iterable[_Union[GraphEdge, _Mapping]]] = ..., root_ids: _Optional[_Iterable[str]] = ..., leaf_ids: _Optional[_Iterable[str]] = ..., depth: _Optional[int] = ..., cycles: _Optional[_Iterable[_Union[GraphCycle, _Mapping]]] = ..., topological_order: _Optional[_Iterable[str]] = ...) -> None: ...

class GraphNode(_message.Message):
    __slots__ = ("event_id", "stream_id", "version", "position", "event_type", "causation_id", "correlation_id", "epoch_us")
    EVENT_ID_FIELD_NUMBER: _ClassVar[int]
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    CAUSATION_ID_FIELD_NUMBER: _ClassVar[int]
    CORRELATION_ID_FIELD_NUMBER: _ClassVar[int]
    EPOCH_US_FIELD_NUMBER: _ClassVar[int]
    event_id: str
    stream_id: str
    version: int
    position: int
    event_type: str
    causation_id: str
    correlation_id: str
    epoch_us: int
    def __init__(self, event_id: _Optional[str] = ..., stream_id: _Optional[str] = ..., version: _Optional[int] = ..., position: _Optional[int] = ..., event_type: _Optional[str] = ..., causation_id: _Optional[str] = ..., correlation_id: _Optional[str] = ..., epoch_us: _Optional[int] = ...) -> None: ...

class GraphEdge(_message.Message):
    __slots__ = ("cause_id", "effect_id")
    CAUSE_ID_FIELD_NUMBER: _ClassVar[int]
    EFFECT_ID_FIELD_NUMBER: _ClassVar[int]
    cause_id: str
    effect_id: str
    def __init__(self, cause_id: _Optional[str] = ..., effect_id: _Optional[str] = ...) -> None: ...

class GraphCycle(_message.Message):
    __slots__ = ("event_ids",)
    EVENT_IDS_FIELD_NUMBER: _ClassVar[int]
    event_ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, event_ids: _Optional[_Iterable[str]] = ...) -> None: ...
