package tidemark.client;

import tidemark.v1.Linearizable;
import tidemark.v1.Local;
import tidemark.v1.ReadConsistency;

/** How fresh a read must be. */
public final class Consistency {
  /** It sees everything that was acknowledged before it began. */
  public static final Consistency LINEARIZABLE =
      new Consistency(
          ReadConsistency.newBuilder().setLinearizable(Linearizable.getDefaultInstance()));

  /** It sees the state of one node, which may be stale. */
  public static final Consistency LOCAL =
      new Consistency(ReadConsistency.newBuilder().setLocal(Local.getDefaultInstance()));

  final ReadConsistency message;

  private Consistency(ReadConsistency.Builder message) {
    this.message = message.build();
  }

  /** It sees at least this position, such as that of an earlier save. */
  public static Consistency atLeast(Position position) {
    return new Consistency(ReadConsistency.newBuilder().setAtLeast(position.toMessage()));
  }
}
