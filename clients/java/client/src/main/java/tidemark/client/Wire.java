package tidemark.client;

import io.grpc.ManagedChannel;
import io.grpc.netty.shaded.io.grpc.netty.NettyChannelBuilder;
import io.grpc.netty.shaded.io.netty.buffer.ByteBuf;
import io.grpc.netty.shaded.io.netty.channel.Channel;
import io.grpc.netty.shaded.io.netty.channel.ChannelFactory;
import io.grpc.netty.shaded.io.netty.channel.ChannelHandlerContext;
import io.grpc.netty.shaded.io.netty.channel.ChannelInboundHandlerAdapter;
import io.grpc.netty.shaded.io.netty.channel.socket.nio.NioSocketChannel;
import io.grpc.netty.shaded.io.netty.handler.codec.http2.Http2Connection;
import io.grpc.netty.shaded.io.netty.handler.codec.http2.Http2ConnectionHandler;
import io.grpc.netty.shaded.io.netty.handler.ssl.SslContext;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;

/**
 * A gRPC channel that connects only once.
 *
 * <p>gRPC reconnects unnoticed, and hides a peer's limit of streams. So this class makes the socket
 * itself, and looks at its state.
 */
final class Wire {
  /** A fixed window. gRPC would otherwise let a slow reader's buffer grow. */
  private static final int WINDOW_BYTES = 1 << 20;

  /** Errors arrive in the trailers, and may quote a query. */
  private static final int METADATA_BYTES_MAX = 1 << 20;

  final ManagedChannel channel;
  private final AtomicLong receivedBytes = new AtomicLong();
  private volatile Channel socket;
  private volatile Http2Connection http2;

  /** Without {@code tls} it is plain text. */
  Wire(Endpoint endpoint, SslContext tls, Connector connector) {
    ChannelFactory<Channel> sockets = this::newSocket;
    NettyChannelBuilder builder =
        NettyChannelBuilder.forTarget(
                "dns:///" + endpoint.address().replace("[", "%5B").replace("]", "%5D"))
            .eventLoopGroup(connector.loop.group)
            .channelFactory(sockets)
            .executor(connector.loop::execute)
            .proxyDetector(address -> null)
            .disableServiceConfigLookUp()
            .disableRetry()
            // From 30 days on, gRPC never closes an idle connection.
            .idleTimeout(30, TimeUnit.DAYS)
            .flowControlWindow(WINDOW_BYTES)
            .maxInboundMessageSize(connector.settings.maxMessageBytes())
            .maxInboundMetadataSize(METADATA_BYTES_MAX)
            .userAgent("tidemark-java/" + Client.VERSION);
    channel = (tls == null ? builder.usePlaintext() : builder.sslContext(tls)).build();
  }

  /** The node has responded, so gRPC has chosen among the addresses of its name. */
  void established() {
    if (http2 == null && socket != null) {
      Http2ConnectionHandler handler = socket.pipeline().get(Http2ConnectionHandler.class);
      http2 = handler == null ? null : handler.connection();
    }
  }

  boolean isEstablished() {
    return http2 != null;
  }

  boolean hasEnded() {
    return http2 != null && (!socket.isActive() || http2.goAwayReceived() || http2.goAwaySent());
  }

  /** How many calls the peer allows at once. */
  int callsMax() {
    return http2 == null ? Integer.MAX_VALUE : http2.local().maxActiveStreams();
  }

  long receivedBytes() {
    return receivedBytes.get();
  }

  void close() {
    channel.shutdownNow();
  }

  private Channel newSocket() {
    if (http2 != null) {
      throw new IllegalStateException("the connection has ended");
    }
    socket = new NioSocketChannel();
    socket.pipeline().addFirst(new ByteCounter());
    return socket;
  }

  private final class ByteCounter extends ChannelInboundHandlerAdapter {
    @Override
    public void channelRead(ChannelHandlerContext context, Object message) {
      if (message instanceof ByteBuf bytes) {
        receivedBytes.addAndGet(bytes.readableBytes());
      }
      context.fireChannelRead(message);
    }
  }
}
