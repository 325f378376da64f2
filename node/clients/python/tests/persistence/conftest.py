"""Stores for the tests of `reckon.eventsourcing`."""

import os
from uuid import uuid4

import pytest
from eventsourcing.utils import Environment

import reckon
from reckon.eventsourcing import DCBFactory, Factory
from reckon.testing import start_node


@pytest.fixture(autouse=True)
def _clear_environment(monkeypatch):
    for name in [name for name in os.environ if name.startswith("RECKON_")]:
        monkeypatch.delenv(name)


@pytest.fixture(scope="session")
def shared_url():
    with start_node() as url:
        yield url


@pytest.fixture
def empty_url():
    with start_node() as url:
        yield url


@pytest.fixture
def url(shared_url):
    return shared_url


@pytest.fixture
def env(url):
    return {"PERSISTENCE_MODULE": "reckon.eventsourcing", "RECKON_ENDPOINTS": url, "RECKON_TIMEOUT": "1m"}


@pytest.fixture
def store(url):
    with reckon.connect(f"{url}?timeout=1m") as client:
        yield client


@pytest.fixture
def app():
    """The name of an application that no other test has."""
    return f"app{uuid4().hex}"


@pytest.fixture
def start(env, app):
    """Returns a function that constructs a factory, as another process of the application would."""
    factories = []

    def construct(name=app, *, dcb=False, **settings):
        factories.append((DCBFactory if dcb else Factory)(Environment(name, env | settings)))
        return factories[-1]

    yield construct
    for factory in factories:
        factory.close()
