package tidemark.client;

import java.util.List;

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
}
