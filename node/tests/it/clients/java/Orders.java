// Uses generated code and the manual's retries.json: `java -ea Orders ADDRESS`.

import com.google.gson.Gson;
import com.google.gson.reflect.TypeToken;
import com.google.protobuf.ByteString;
import com.google.rpc.ErrorInfo;
import dev.reckon.v1.AppendRequest;
import dev.reckon.v1.Expectation;
import dev.reckon.v1.NewEvent;
import dev.reckon.v1.ReadRequest;
import dev.reckon.v1.StreamAppend;
import dev.reckon.v1.StreamsGrpc;
import io.grpc.ManagedChannelBuilder;
import io.grpc.StatusRuntimeException;
import io.grpc.protobuf.StatusProto;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;

final class Orders {
  public static void main(String[] arguments) throws IOException {
    var retries = new Gson().fromJson(Files.readString(Path.of("retries.json")), new TypeToken<Map<String, ?>>() {});
    var channel = ManagedChannelBuilder.forTarget(arguments[0]).usePlaintext().defaultServiceConfig(retries).build();
    var streams = StreamsGrpc.newBlockingStub(channel);
    streams.append(request("OrderPlaced", -1));
    System.out.println("kill the leader");
    System.in.read();
    streams.append(request("OrderPaid", 0));
    try {
      streams.append(request("OrderCancelled", 0));
      throw new AssertionError("an old version was accepted");
    } catch (StatusRuntimeException refusal) {
      var reason = StatusProto.fromThrowable(refusal).getDetails(0).unpack(ErrorInfo.class).getReason();
      assert reason.equals("WRONG_EXPECTED_VERSION") : reason;
    }
    var types = new ArrayList<String>();
    streams.read(ReadRequest.newBuilder().setStreamId("orders-1").build())
        .forEachRemaining(page -> page.getEvents().getEventsList().forEach(event -> types.add(event.getEventType())));
    assert types.equals(List.of("OrderPlaced", "OrderPaid")) : types;
    channel.shutdown();
  }

  private static AppendRequest request(String type, long version) {
    var event = NewEvent.newBuilder()
        .setEventId(UUID.randomUUID().toString()).setEventType(type).setData(ByteString.copyFromUtf8("{}"));
    var append = StreamAppend.newBuilder()
        .setStreamId("orders-1").setExpectation(Expectation.newBuilder().setVersion(version)).addEvents(event);
    return AppendRequest.newBuilder().addAppends(append).build();
  }
}
