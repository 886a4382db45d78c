package tidemark.client;

import java.util.List;
import java.util.TreeMap;
import java.util.stream.Stream;
import tidemark.v1.CreateIndexRequest;
import tidemark.v1.CriterionPlan;
import tidemark.v1.DropIndexRequest;
import tidemark.v1.GetIndexRequest;
import tidemark.v1.Index;
import tidemark.v1.IndexDefinition;
import tidemark.v1.IndexField;
import tidemark.v1.IndexState;
import tidemark.v1.IndexesGrpc;
import tidemark.v1.ListIndexesRequest;

/** The indexes of one boundary. They make queries faster, and never change their results. */
public final class Indexes {
  private static final long POLL_MS = 20;

  private final Calls calls;
  private final String boundary;

  Indexes(Calls calls, String boundary) {
    this.calls = calls;
    this.boundary = boundary;
  }

  /**
   * Creates the indexes that these models lack, waits until they are ready, and returns their
   * names.
   *
   * <p>The values in their queries do not matter. Call it at every start: it needs the permission
   * {@code MANAGE} only if an index is missing.
   */
  public List<String> ensure(Model<?>... models) {
    return ensure(
        Stream.of(models).flatMap(model -> model.facts.stream()).map(Latest::queryOf).toList());
  }

  /** The same for queries. */
  public List<String> ensure(List<? extends Query> queries) {
    var missing = new TreeMap<String, IndexDefinition>();
    for (Query given : queries) {
      Query query = given instanceof Selection<?> selection ? selection.withAnyValues() : given;
      for (CriterionPlan plan : IndexAdvice.plans(calls, boundary, query)) {
        IndexAdvice.lacking(plan)
            .forEach(index -> missing.put(index.definition().getName(), index.definition()));
      }
    }
    // A plan passes over a partial index that exists if another one also has the matching events.
    if (missing.values().stream().anyMatch(IndexDefinition::hasWhere)) {
      list().stream()
          .filter(index -> index.getState() == IndexState.INDEX_STATE_READY)
          .forEach(index -> missing.remove(index.getDefinition().getName()));
    }
    missing.values().forEach(definition -> create(definition.toBuilder()));
    for (String name : missing.keySet()) {
      var request = GetIndexRequest.newBuilder().setBoundary(boundary).setName(name).build();
      while (calls.unary(IndexesGrpc.getGetIndexMethod(), request).getIndex().getState()
          != IndexState.INDEX_STATE_READY) {
        calls.loop().pause(POLL_MS);
      }
    }
    return List.copyOf(missing.keySet());
  }

  /**
   * Creates an index of all events, with fields named as for {@link Query#tag}. Nodes build it in
   * the background.
   */
  public Index create(String name, List<String> fields) {
    return create(definition(name, fields.stream().map(Names::inStore).toList()));
  }

  /** Creates an index of the events that match. */
  public Index create(String name, List<String> fields, Query where) {
    return create(
        definition(name, fields.stream().map(Names::inStore).toList()).setWhere(where.toMessage()));
  }

  /**
   * Creates an index of all events that stores a copy of each, so that a context is read with one
   * search.
   */
  public Index createHoldingEvents(String name, List<String> fields) {
    List<String> keys = fields.stream().map(Names::inStore).toList();
    return create(definition(name, keys).setHoldsEvents(true));
  }

  /** Creates an index of the events that match, which stores a copy of each. */
  public Index createHoldingEvents(String name, List<String> fields, Query where) {
    List<String> keys = fields.stream().map(Names::inStore).toList();
    return create(definition(name, keys).setWhere(where.toMessage()).setHoldsEvents(true));
  }

  private Index create(IndexDefinition.Builder definition) {
    return calls
        .unary(
            IndexesGrpc.getCreateIndexMethod(),
            CreateIndexRequest.newBuilder().setBoundary(boundary).setDefinition(definition).build())
        .getIndex();
  }

  /** Lists the indexes by name, without the built-in ones. */
  public List<Index> list() {
    return calls
        .unary(
            IndexesGrpc.getListIndexesMethod(),
            ListIndexesRequest.newBuilder().setBoundary(boundary).build())
        .getIndexesList();
  }

  /** Removes an index. Queries may then have to scan. */
  public void drop(String name) {
    calls.unary(
        IndexesGrpc.getDropIndexMethod(),
        DropIndexRequest.newBuilder().setBoundary(boundary).setName(name).build());
  }

  static IndexDefinition.Builder definition(String name, List<String> keys) {
    return IndexDefinition.newBuilder()
        .setName(name)
        .addAllFields(
            keys.stream().map(key -> IndexField.newBuilder().setJsonKey(key).build()).toList());
  }
}
