package tidemark.client;

import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import tidemark.v1.Ancestor;
import tidemark.v1.BoundariesGrpc;
import tidemark.v1.Boundary;
import tidemark.v1.EventStoreGrpc;
import tidemark.v1.GetBoundaryRequest;
import tidemark.v1.GetServerInfoRequest;

/**
 * The log of a boundary, as far as a {@link Checkpoint} depends on it.
 *
 * @param cut retention has removed all events up to here; {@link Position#START} if none
 * @param ancestors asks for the clusters that this one was restored from
 */
record History(
    String boundary,
    String incarnation,
    String cluster,
    Position cut,
    Supplier<List<Ancestor>> ancestors) {
  static History of(Calls calls, String boundary) {
    var bond = new Bond();
    Boundary found =
        calls
            .unary(
                BoundariesGrpc.getGetBoundaryMethod(),
                GetBoundaryRequest.newBuilder().setName(boundary).build(),
                bond,
                Map.of())
            .getBoundary();
    return new History(
        boundary,
        Long.toUnsignedString(found.getIncarnation()),
        bond.identity(),
        Position.of(found.getRemovedTo()),
        () ->
            calls
                .unary(
                    EventStoreGrpc.getGetServerInfoMethod(),
                    GetServerInfoRequest.getDefaultInstance())
                .getAncestorsList());
  }

  String origin() {
    return incarnation + "@" + cluster;
  }

  boolean hasCut() {
    return cut.isAfter(Position.START);
  }
}
