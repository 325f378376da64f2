"""Events and a node for the tests of an application."""

from ._events import make_event
from ._node import start_node

__all__ = ["make_event", "start_node"]
