import com.eventstore.dbclient.*;
import io.grpc.Status;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.LinkedBlockingQueue;

/** An order service with the Java client. `../../clients.rs` runs it. */
public final class Scenario {
    private static EventStoreDBClient client;

    private Scenario() {}

    public static void main(String[] arguments) throws Exception {
        var settings = EventStoreDBConnectionString.parseOrThrow(arguments[0].replaceFirst("kurrentdb", "esdb"));
        client = EventStoreDBClient.create(settings);
        var groups = EventStoreDBPersistentSubscriptionsClient.from(client);
        var ids = new ArrayList<>(List.of(UUID.randomUUID()));
        append("order-1", ExpectedRevision.noStream(), ids.getFirst());
        var conflict = failure(() -> append("order-1", ExpectedRevision.noStream(), UUID.randomUUID()));
        check(conflict instanceof WrongExpectedVersionException, conflict);
        check(read("$ce-order").equals(ids), "the category has the event");
        check(failure(() -> read("order-none")) instanceof StreamNotFoundException, "the stream is unknown");
        if (arguments[0].contains("@")) {
            var denied = failure(() -> append("cart-1", ExpectedRevision.any(), UUID.randomUUID()));
            check(Status.fromThrowable(denied).getCode() == Status.Code.PERMISSION_DENIED, denied);
        }
        var received = new LinkedBlockingQueue<UUID>();
        var subscription = client.subscribeToStream("order-1", new SubscriptionListener() {
            @Override
            public void onEvent(Subscription from, ResolvedEvent event) {
                received.add(event.getEvent().getEventId());
            }
        }, SubscribeToStreamOptions.get().fromStart()).get();
        check(received.take().equals(ids.getFirst()), "the subscription has the event");
        subscription.stop();
        groups.createToStream("order-1", "mail", CreatePersistentSubscriptionToStreamOptions.get().fromStart()).get();

        System.out.println("kill the leader");
        check(System.in.read() >= 0, "the leader is killed");
        for (long revision = 0; revision < 20; revision++) {
            var id = UUID.randomUUID();
            var expected = ExpectedRevision.expectedRevision(revision);
            ids.add(id);
            withRetries(() -> append("order-1", expected, id));
        }
        check(withRetries(() -> read("order-1")).equals(ids), "nothing is lost");
        withRetries(() -> groups.subscribeToStream("order-1", "mail", new PersistentSubscriptionListener() {
            @Override
            public void onEvent(PersistentSubscription from, int retries, ResolvedEvent event) {
                from.ack(event);
                received.add(event.getEvent().getEventId());
            }
        }).get());
        for (var id : ids) {
            check(received.take().equals(id), "the group has the event");
        }
        var info = groups.getInfoToStream("order-1", "mail").get().orElseThrow();
        check(info.getConnections().size() == 1, "the group has one consumer");
        System.exit(0);
    }

    private static WriteResult append(String stream, ExpectedRevision expected, UUID id) throws Exception {
        var event = EventData.builderAsJson(id, "Placed", new byte[] {'{', '}'}).build();
        return client.appendToStream(stream, AppendToStreamOptions.get().expectedRevision(expected), event).get();
    }

    private static List<UUID> read(String stream) throws Exception {
        var events = client.readStream(stream, ReadStreamOptions.get().resolveLinkTos()).get().getEvents();
        return events.stream().map(event -> event.getEvent().getEventId()).toList();
    }

    private static Throwable failure(Callable<?> call) throws Exception {
        try {
            return new AssertionError("no failure: " + call.call());
        } catch (ExecutionException failed) {
            return failed.getCause();
        }
    }

    private static <T> T withRetries(Callable<T> call) throws Exception {
        for (int attempt = 0; attempt < 100; attempt++) {
            try {
                return call.call();
            } catch (ExecutionException failed) {
                Thread.sleep(200);
            }
        }
        return call.call();
    }

    private static void check(boolean holds, Object what) {
        if (!holds) {
            System.err.println("failed: " + what);
            System.exit(1);
        }
    }
}
