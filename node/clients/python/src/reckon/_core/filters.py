"""Selections of events."""

from collections.abc import Sequence
from dataclasses import dataclass

from reckon.v1 import filter_pb2
from reckon.v1.filter_pb2 import EventTypes, FilterTerm, Tags

from .arguments import Text, check_texts
from .errors import invalid


@dataclass(frozen=True, kw_only=True)
class QueryItem:
    """Matches an event that has one of the types and all of the tags. Without types, every type matches."""

    types: Sequence[Text] = ()
    tags: Sequence[Text] = ()


Query = Sequence[QueryItem]
"""Matches an event that matches at least one item."""


@dataclass(frozen=True, kw_only=True)
class Filter:
    """Matches an event that meets all given fields: it has one of `types`, all of `tags`, and so on.

    `expression` is in CEL. `terms` takes further terms of the protocol, such as negated ones.
    """

    types: Sequence[Text] | None = None
    tags: Sequence[Text] | None = None
    query: Query | None = None
    stream_prefix: str | None = None
    stream_pattern: str | None = None
    expression: str | None = None
    terms: Sequence[FilterTerm] = ()


def encode_query(query: Query) -> filter_pb2.Query:
    if not isinstance(query, Sequence) or not query or not all(isinstance(item, QueryItem) for item in query):
        raise invalid("query", f"is {query!r}, but must be a list of at least one QueryItem")
    message = filter_pb2.Query()
    for item in query:
        message.items.add(types=check_texts("types", item.types), tags=check_texts("tags", item.tags))
    return message


def encode_filter(filter: Filter | None) -> filter_pb2.Filter | None:
    if filter is None:
        return None
    if not isinstance(filter, Filter):
        raise invalid("filter", f"is {filter!r}, but must be a Filter")
    terms = [
        FilterTerm(types=None if filter.types is None else EventTypes(types=check_texts("types", filter.types))),
        FilterTerm(tags=None if filter.tags is None else Tags(tags=check_texts("tags", filter.tags), all=True)),
        FilterTerm(query=None if filter.query is None else encode_query(filter.query)),
        FilterTerm(stream_prefix=filter.stream_prefix),
        FilterTerm(stream_pattern=filter.stream_pattern),
        FilterTerm(expression=filter.expression),
    ]
    return filter_pb2.Filter(terms=[*(term for term in terms if term.HasField("kind")), *filter.terms])
