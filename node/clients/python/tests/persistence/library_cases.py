"""The test cases that come with the library. None of their tests is changed or skipped."""

import os
from typing import ClassVar
from uuid import NAMESPACE_URL, uuid4, uuid5

import pytest
from eventsourcing.dcb import tests as dcb
from eventsourcing.persistence import StoredEvent
from eventsourcing.tests import application, persistence, projection
from eventsourcing.utils import Environment, get_topic

import reckon.eventsourcing as module


@pytest.fixture
def url(request):
    """A test needs an empty store if it expects the ids 1, 2, 3, or if its application has a fixed name."""
    is_shared = request.node.name not in getattr(request.cls, "NEEDS_EMPTY_STORE", ())
    return request.getfixturevalue("shared_url" if is_shared else "empty_url")


class WithFactory:
    SETTINGS: ClassVar = {}

    @pytest.fixture(autouse=True)
    def _start_factory(self, start):
        self.factory = start(**self.SETTINGS)


class WithTextIds:
    SETTINGS: ClassVar = {"ORIGINATOR_ID_TYPE": "text"}
    INITIAL_VERSION = 0

    def new_originator_id(self):
        return f"order/{uuid4()} *ü"


class WithEnvironment:
    @pytest.fixture(autouse=True)
    def _set_environment(self, env, monkeypatch, _clear_environment):
        for name, value in env.items():
            monkeypatch.setenv(name, value)


class TestAggregateRecorder(WithFactory, persistence.AggregateRecorderTestCase):
    def create_recorder(self):
        return self.factory.aggregate_recorder()


class TestAggregateRecorderWithTextIds(WithTextIds, TestAggregateRecorder):
    pass


class TestApplicationRecorder(WithFactory, persistence.ApplicationRecorderTestCase):
    NEEDS_EMPTY_STORE = ("test_insert_select", "test_insert_subscribe")

    def create_recorder(self):
        return self.factory.application_recorder()

    def test_insert_subscribe(self):
        self.optional_test_insert_subscribe()


class TestApplicationRecorderWithTextIds(WithTextIds, TestApplicationRecorder):
    def create_recorder(self):
        return self.factory.process_recorder()


class TestTrackingRecorder(WithFactory, persistence.TrackingRecorderTestCase):
    def create_recorder(self):
        return self.factory.tracking_recorder()


class TestProcessRecorder(WithFactory, persistence.ProcessRecorderTestCase):
    def create_recorder(self):
        return self.factory.process_recorder()


class TestNonInterleavingIds(WithFactory, persistence.NonInterleavingNotificationIDsBaseCase):
    def create_recorder(self):
        return self.factory.application_recorder()


class TestDCBRecorder(WithFactory, dcb.DCBRecorderTestCase):
    SETTINGS: ClassVar = {"dcb": True}
    NEEDS_EMPTY_STORE = ("test_append_read", "test_append_subscribe")

    def test_append_read(self):
        self._test_append_read(self.factory.dcb_recorder())

    def test_append_subscribe(self):
        self._test_append_subscribe(self.factory.dcb_recorder())


class Counters(module.ReckonProcessRecorder, projection.EventCountersView):
    """A view whose state is stored atomically with its tracking."""

    def get_created_event_counter(self):
        return self._count("created")

    def get_subsequent_event_counter(self):
        return self._count("subsequent")

    def incr_created_event_counter(self, tracking):
        self._increment("created", tracking)

    def incr_subsequent_event_counter(self, tracking):
        self._increment("subsequent", tracking)

    def _count(self, name):
        return len(self.select_events(uuid5(NAMESPACE_URL, name)))

    def _increment(self, name, tracking):
        event = StoredEvent(uuid5(NAMESPACE_URL, name), self._count(name), "Incremented", b"")
        self.insert_events([event], tracking=tracking)


class TestFactory(persistence.InfrastructureFactoryTestCase):
    @pytest.fixture(autouse=True)
    def _set_env(self, env):
        self.env = Environment("TestCase", env)

    def expected_factory_class(self):
        return module.Factory

    def expected_aggregate_recorder_class(self):
        return module.ReckonAggregateRecorder

    def expected_application_recorder_class(self):
        return module.ReckonApplicationRecorder

    def expected_tracking_recorder_class(self):
        return module.ReckonTrackingRecorder

    def tracking_recorder_subclass(self):
        return Counters

    def expected_process_recorder_class(self):
        return module.ReckonProcessRecorder


class TestExampleApplication(WithEnvironment, application.ExampleApplicationTestCase):
    NEEDS_EMPTY_STORE = ("test_example_application",)
    expected_factory_topic = get_topic(module.Factory)


class TestApplication(WithEnvironment, application.ApplicationTestCase):
    NEEDS_EMPTY_STORE = ("test_save_returns_recording_event",)

    def setUp(self):
        assert os.environ["PERSISTENCE_MODULE"] == module.__name__


class TestView(WithFactory, projection.EventCountersViewTestCase):
    def construct_event_counters_view(self):
        return self.factory.tracking_recorder(Counters)


class TestAggregateProjection(WithEnvironment, projection.AggregateEventCountersProjectionTestCase):
    NEEDS_EMPTY_STORE = ("test_event_counters_projection", "test_run_forever_raises_projection_error")
    view_class = Counters


class TestDCBProjection(WithEnvironment, projection.TaggedDecisionCountersProjectionTestCase):
    NEEDS_EMPTY_STORE = ("test_event_counters_projection", "test_run_forever_raises_projection_error")
    view_class = Counters
    env: ClassVar = {"MAPPER_TOPIC": "eventsourcing.dcb.msgpack:MessagePackMapper"}


class TestEventSourcedProjection(WithEnvironment, projection.EventSourcedProjectionTestCase):
    NEEDS_EMPTY_STORE = ("test_event_sourced_projection",)
