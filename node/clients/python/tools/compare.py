"""Prints each change that breaks a user of an earlier version, and fails if there is one.

Usage: compare.py EARLIER_SRC CURRENT_SRC
"""

import sys
from collections.abc import Iterator

import griffe


def find_breaks(earlier: str, current: str) -> Iterator[str]:
    old, new = (griffe.load("reckon", search_paths=[path], allow_inspection=False) for path in (earlier, current))
    for found in griffe.find_breaking_changes(old, new):
        if not is_moved_field(found) and not is_implicit_base(found):
            yield found.explain()


def is_moved_field(found: griffe.Breakage) -> bool:
    """The stub of a message lists its fields as positional parameters, but protobuf accepts only keywords."""
    return found.kind is griffe.BreakageKind.PARAMETER_MOVED and found.obj.module.name.endswith("_pb2")


def is_implicit_base(found: griffe.Breakage) -> bool:
    """Each class inherits from `object`, and each class with type parameters from `Generic`."""
    if found.kind is not griffe.BreakageKind.CLASS_REMOVED_BASE:
        return False
    old, new = ({getattr(it, "canonical_path", it) for it in bases} for bases in (found.old_value, found.new_value))
    implicit = {"object", "typing.Generic"} if found.obj.type_parameters else {"object"}
    return old - new <= implicit


if __name__ == "__main__":
    sys.exit("\n".join(find_breaks(*sys.argv[1:])) or None)
