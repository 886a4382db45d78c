package tidemark.client;

import com.google.protobuf.Any;
import com.google.protobuf.MessageLite;
import io.grpc.Metadata;
import io.grpc.Server;
import io.grpc.ServerCall;
import io.grpc.ServerServiceDefinition;
import io.grpc.ServiceDescriptor;
import io.grpc.Status;
import io.grpc.netty.shaded.io.grpc.netty.NettyServerBuilder;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedDeque;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import tidemark.v1.ClusterGrpc;
import tidemark.v1.EventStoreGrpc;
import tidemark.v1.GetServerInfoResponse;
import tidemark.v1.GroupsGrpc;
import tidemark.v1.PingResponse;
import tidemark.v1.Reason;
import tidemark.v1.SaveEventsRequest;
import tidemark.v1.SaveEventsStreamRequest;
import tidemark.v1.SaveEventsStreamResponse;
import tidemark.v1.SubscriptionsGrpc;
import tidemark.v1.WriteResult;

/** A gRPC server on loopback that responds as a test tells it to. */
final class MockNode implements AutoCloseable {
  /** A step that leaves the call open. */
  static final Object SILENT = new Object();

  static final Status LOST = Status.UNAVAILABLE;

  /** What a method has received; {@code call} tells its calls apart. */
  record Received(Object request, Metadata headers, Object call) {}

  final List<String> cancelled = new CopyOnWriteArrayList<>();

  private final Map<String, Deque<Object>> scripts = new ConcurrentHashMap<>();
  private final Map<String, List<Received>> received = new ConcurrentHashMap<>();
  private final Server server;

  MockNode() {
    this(builder -> {});
  }

  MockNode(Consumer<NettyServerBuilder> configure) {
    var builder =
        NettyServerBuilder.forAddress(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0));
    configure.accept(builder);
    for (ServiceDescriptor service :
        List.of(
            EventStoreGrpc.getServiceDescriptor(),
            SubscriptionsGrpc.getServiceDescriptor(),
            GroupsGrpc.getServiceDescriptor(),
            ClusterGrpc.getServiceDescriptor())) {
      var definition = ServerServiceDefinition.builder(service);
      service.getMethods().forEach(method -> definition.addMethod(method, this::serve));
      builder.addService(definition.build());
    }
    on("Ping", PingResponse.getDefaultInstance());
    on("GetServerInfo", GetServerInfoResponse.getDefaultInstance());
    try {
      server = builder.build().start();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  static tidemark.v1.Error refusal(Reason reason) {
    return tidemark.v1.Error.newBuilder()
        .setReason(reason)
        .setCode(Status.Code.FAILED_PRECONDITION.value())
        .build();
  }

  static Metadata trailers(tidemark.v1.Error error) {
    var trailers = new Metadata();
    trailers.put(
        Failure.DETAILS,
        com.google.rpc.Status.newBuilder().addDetails(Any.pack(error)).build().toByteArray());
    return trailers;
  }

  /**
   * Sets what each request gets: a message, a status, an error or SILENT, or a list of them. The
   * last entry serves all further requests. The messages for saves are results.
   */
  MockNode on(String method, Object... script) {
    scripts.put(method, new ConcurrentLinkedDeque<>(List.of(script)));
    return this;
  }

  String address() {
    return "127.0.0.1:" + server.getPort();
  }

  Options options() {
    return new Options().addresses(address()).discovery(false);
  }

  List<Received> received(String method) {
    return received.computeIfAbsent(method, name -> new CopyOnWriteArrayList<>());
  }

  <Q> List<Q> requests(String method, Class<Q> type) {
    return received(method).stream().map(one -> type.cast(one.request)).toList();
  }

  List<String> headers(String method, String name) {
    return received(method).stream()
        .map(one -> one.headers.get(Metadata.Key.of(name, Metadata.ASCII_STRING_MARSHALLER)))
        .toList();
  }

  List<SaveEventsRequest> saves() {
    return requests("SaveEventsStream", SaveEventsStreamRequest.class).stream()
        .map(SaveEventsStreamRequest::getSave)
        .toList();
  }

  @Override
  public void close() {
    server.shutdownNow();
  }

  private <Q, R> ServerCall.Listener<Q> serve(ServerCall<Q, R> call, Metadata headers) {
    String name = call.getMethodDescriptor().getBareMethodName();
    var accepted = new Metadata();
    accepted.put(Metadata.Key.of("tidemark-incarnation", Metadata.ASCII_STRING_MARSHALLER), "7");
    call.sendHeaders(accepted);
    call.request(Integer.MAX_VALUE);
    return new ServerCall.Listener<>() {
      private boolean isOpen = true;

      @Override
      public void onMessage(Q request) {
        Deque<Object> script =
            scripts.getOrDefault(name, new ArrayDeque<>(List.of(Status.UNIMPLEMENTED)));
        Object entry = script.size() > 1 ? script.remove() : script.element();
        received(name).add(new Received(request, headers, call));
        isOpen =
            isOpen && play(call, request, entry instanceof List<?> steps ? steps : List.of(entry));
      }

      @Override
      public void onCancel() {
        cancelled.add(name);
      }
    };
  }

  /** Tells whether the call stays open. */
  private static <R> boolean play(ServerCall<?, R> call, Object request, List<?> steps) {
    for (Object step : steps) {
      if (step == SILENT) {
        return true;
      } else if (step instanceof Status status) {
        call.close(status, new Metadata());
        return false;
      } else if (request instanceof SaveEventsStreamRequest save) {
        var response = SaveEventsStreamResponse.newBuilder().setRequestId(save.getRequestId());
        send(
            call,
            (step instanceof WriteResult written
                    ? response.setWritten(written)
                    : response.setError((tidemark.v1.Error) step))
                .build());
        return true;
      } else if (step instanceof tidemark.v1.Error error) {
        call.close(Status.FAILED_PRECONDITION, trailers(error));
        return false;
      }
      send(call, (MessageLite) step);
    }
    call.close(Status.OK, new Metadata());
    return false;
  }

  private static <R> void send(ServerCall<?, R> call, MessageLite message) {
    call.sendMessage(call.getMethodDescriptor().parseResponse(message.toByteString().newInput()));
  }
}
