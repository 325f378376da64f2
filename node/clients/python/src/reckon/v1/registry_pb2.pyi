from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Store(_message.Message):
    __slots__ = ("name", "cluster_id", "version", "ready", "members", "created_us", "configuration")
    NAME_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    READY_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    CREATED_US_FIELD_NUMBER: _ClassVar[int]
    CONFIGURATION_FIELD_NUMBER: _ClassVar[int]
    name: str
    cluster_id: str
    version: str
    ready: bool
    members: _containers.RepeatedCompositeFieldContainer[StoreMember]
    created_us: int
    configuration: str
    def __init__(self, name: _Optional[str] = ..., cluster_id: _Optional[str] = ..., version: _Optional[str] = ..., ready: _Optional[bool] = ..., members: _Optional[_Iterable[_Union[StoreMember, _Mapping]]] = ..., created_us: _Optional[int] = ..., configuration: _Optional[str] = ...) -> None: ...

class StoreMember(_message.Message):
    __slots__ = ("node_id", "name", "voter", "leader", "kubernetes_node")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOTER_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    KUBERNETES_NODE_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    name: str
    voter: bool
    leader: bool
    kubernetes_node: str
    def __init__(self, node_id: _Optional[int] = ..., name: _Optional[str] = ..., voter: _Optional[bool] = ..., leader: _Optional[bool] = ..., kubernetes_node: _Optional[str] = ...) -> None: ...

class ListStoresRequest(_message.Message):
    __slots__ = ("kubernetes_node",)
    KUBERNETES_NODE_FIELD_NUMBER: _ClassVar[int]
    kubernetes_node: str
    def __init__(self, kubernetes_node: _Optional[str] = ...) -> None: ...

class ListStoresResponse(_message.Message):
    __slots__ = ("stores", "problems")
    STORES_FIELD_NUMBER: _ClassVar[int]
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    stores: _containers.RepeatedCompositeFieldContainer[Store]
    problems: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, stores: _Optional[_Iterable[_Union[Store, _Mapping]]] = ..., problems: _Optional[_Iterable[str]] = ...) -> None: ...

class DescribeStoreRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class DescribeStoreResponse(_message.Message):
    __slots__ = ("store",)
    STORE_FIELD_NUMBER: _ClassVar[int]
    store: Store
    def __init__(self, store: _Optional[_Union[Store, _Mapping]] = ...) -> None: ...

class WatchStoresRequest(_message.Message):
    __slots__ = ("kubernetes_node",)
    KUBERNETES_NODE_FIELD_NUMBER: _ClassVar[int]
    kubernetes_node: str
    def __init__(self, kubernetes_node: _Optional[str] = ...) -> None: ...

class WatchStoresResponse(_message.Message):
    __slots__ = ("list",)
    LIST_FIELD_NUMBER: _ClassVar[int]
    list: ListStoresResponse
    def __init__(self, list: _Optional[_Union[ListStoresResponse, _Mapping]] = ...) -> None: ...
