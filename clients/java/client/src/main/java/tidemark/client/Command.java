package tidemark.client;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/** A decision on models, for {@link Client#execute}; {@link Model#decide} makes one. */
public final class Command implements Decision<RuntimeException> {
  private final Model<List<NewEvent>> model;

  Command(Model<List<NewEvent>> model) {
    this.model = model;
  }

  /** What it must read, and what its save observes. */
  public List<Facts> facts() {
    return model.facts;
  }

  /** Runs its rules on what was read for its {@link #facts}. */
  @Override
  public List<NewEvent> decide(DecisionContext seen) {
    return model.stateOf(seen.found());
  }

  /**
   * For tests; the fixture calls it for each command. Describes how the state of one of its cached
   * models differs from that of a plain fold, if one does.
   */
  public Optional<String> cacheDifference(Client client, String boundary) {
    var differences = new ArrayList<String>();
    for (Facts facts : model.facts) {
      if (facts instanceof Folding.Definition<?> cached) {
        var both =
            new Model<>(
                List.of(cached, cached.query()),
                found -> cached.difference(List.of(found.next(), found.next())));
        client.state(boundary, both).ifPresent(differences::add);
      }
    }
    return differences.stream().findFirst();
  }
}
