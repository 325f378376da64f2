"""An application with snapshots, its follower, and an application with DCB. Each run adds events, and prints the state."""

from uuid import NAMESPACE_URL, uuid5

from eventsourcing.application import AggregateNotFoundError, Application
from eventsourcing.dcb.api import DCBAppendCondition, DCBEvent, DCBQuery, DCBQueryItem
from eventsourcing.dcb.application import DCBApplication
from eventsourcing.domain import Aggregate, event
from eventsourcing.system import ProcessApplication, SingleThreadedRunner, System


class Counter(Aggregate):
    def __init__(self, name):
        self.name = name
        self.total = 0

    @staticmethod
    def create_id(name):
        return uuid5(NAMESPACE_URL, name)

    @event("Added")
    def add(self, amount):
        self.total += amount


def load(application, name):
    try:
        return application.repository.get(Counter.create_id(name))
    except AggregateNotFoundError:
        return Counter(name)


class Bank(Application):
    snapshotting_intervals = {Counter: 2}  # noqa: RUF012


class Audit(ProcessApplication):
    def policy(self, domain_event, processing_event):
        if isinstance(domain_event, Counter.Added):
            deposits = load(self, "deposits")
            deposits.add(1)
            processing_event.collect_events(deposits)


class Courses(DCBApplication):
    pass


def enrol(recorder):
    query = DCBQuery([DCBQueryItem(tags=["course:1"])])
    read = recorder.read(query)
    before = list(read)
    assert all(it.event.tags == ["student:1", "course:1"] for it in before)
    enrolled = DCBEvent(type="Enrolled", data=b"\xff", tags=["student:1", "course:1"])
    recorder.append([enrolled], DCBAppendCondition(query, after=read.head))
    return len(list(recorder.read(query)))


with SingleThreadedRunner(System([[Bank, Audit]])) as runner, Courses() as courses:
    bank = runner.get(Bank)
    for _ in range(3):
        account = load(bank, "account")
        account.add(10)
        bank.save(account)
    balance = load(bank, "account").total
    counted = load(runner.get(Audit), "deposits").total
    first = bank.recorder.select_notifications(None, 1)[0].id
    print(f"balance={balance} counted={counted} first={first} enrolled={enrol(courses.recorder)}")
