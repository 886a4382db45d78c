package tidemark.client;

import java.util.List;
import java.util.stream.Stream;
import tidemark.v1.CheckQueryRequest;
import tidemark.v1.CheckQueryResponse;
import tidemark.v1.DeclareSchemasRequest;
import tidemark.v1.DeclaredSchema;
import tidemark.v1.EventTypesGrpc;
import tidemark.v1.QueryFinding;
import tidemark.v1.Reason;
import tidemark.v1.SchemaMode;
import tidemark.v1.SchemaModeProgress;
import tidemark.v1.SetSchemaModeRequest;

/** The schemas of one boundary's event types. */
public final class Schemas {
  private final Calls calls;
  private final String boundary;

  Schemas(Calls calls, String boundary) {
    this.calls = calls;
    this.boundary = boundary;
  }

  /**
   * Declares a schema for each of these types, whose events may have these attributes. Call it at
   * every start: it needs the permission {@code MANAGE} only if a schema is new.
   */
  public List<DeclaredSchema> declare(EventTypes<?> types, String... attributes) {
    return send(types, List.of(attributes), false);
  }

  /**
   * As {@link #declare}, and accepts that consumer groups miss a renamed type or field. Otherwise a
   * strict boundary refuses the rename.
   */
  public List<DeclaredSchema> declareConfirmed(EventTypes<?> types, String... attributes) {
    return send(types, List.of(attributes), true);
  }

  private List<DeclaredSchema> send(EventTypes<?> types, List<String> attributes, boolean confirm) {
    var request =
        DeclareSchemasRequest.newBuilder()
            .setBoundary(boundary)
            .setConfirm(confirm)
            .addAllSchemas(types.schemas(type -> true, attributes, type -> true));
    var method = EventTypesGrpc.getDeclareSchemasMethod();
    var response = calls.unary(method, request.setDryRun(true).build());
    List<String> newTypes =
        response.getSchemasList().stream()
            .filter(DeclaredSchema::getIsNew)
            .map(DeclaredSchema::getEventType)
            .toList();
    try {
      response =
          newTypes.isEmpty() ? response : calls.unary(method, request.setDryRun(false).build());
    } catch (ApiException e) {
      if (e.reason() != Reason.PERMISSION_DENIED) {
        throw e;
      }
      var earlier = types.schemas(type -> true, attributes, type -> !newTypes.contains(type));
      response =
          calls.unary(
              method, request.setDryRun(true).clearSchemas().addAllSchemas(earlier).build());
      if (response.getSchemasList().stream().anyMatch(DeclaredSchema::getIsNew)) {
        throw e;
      }
      Log.LOG.log(
          System.Logger.Level.WARNING,
          "the schemas of "
              + boundary
              + " do not check the stored form of values yet: declare them once with MANAGE");
    }
    response
        .getWarningsList()
        .forEach(warning -> Log.LOG.log(System.Logger.Level.WARNING, warning));
    return response.getSchemasList();
  }

  /**
   * Reports the stored events that lack a field which these models compare, or have it in another
   * JSON type, and those that cannot be decoded. It reads all events of their types, so call it
   * before a deployment and not at every start.
   */
  public List<QueryFinding> check(Model<?>... models) {
    List<Query> queries =
        Stream.of(models).flatMap(model -> model.facts.stream()).map(Latest::queryOf).toList();
    Stream<QueryFinding> missed = queries.stream().flatMap(query -> findingsOf(query).stream());
    Stream<QueryFinding> undecodable =
        queries.stream()
            .flatMap(query -> query instanceof Selection<?> typed ? typed.readers() : Stream.of())
            .distinct()
            .flatMap(reader -> Undecodable.find(calls, boundary, reader).stream());
    return Stream.concat(missed, undecodable).distinct().toList();
  }

  /** Sets what the schemas do. To become strict, the node may have to read the whole boundary. */
  public void setMode(SchemaMode mode) {
    var request = SetSchemaModeRequest.newBuilder().setBoundary(boundary).setMode(mode);
    request.setProgress(SchemaModeProgress.getDefaultInstance());
    boolean isComplete = false;
    while (!isComplete) {
      var response = calls.unary(EventTypesGrpc.getSetSchemaModeMethod(), request.build());
      request.setProgress(response.getProgress());
      isComplete = response.getComplete();
    }
  }

  private List<QueryFinding> findingsOf(Query query) {
    var request = CheckQueryRequest.newBuilder().setBoundary(boundary).setQuery(query.toMessage());
    if (query instanceof Selection<?> selection) {
      request.addAllSchemas(selection.schemas());
    }
    CheckQueryResponse response;
    do {
      response = calls.unary(EventTypesGrpc.getCheckQueryMethod(), request.build());
      if (response.hasUntilPosition()) {
        request.setUntilPosition(response.getUntilPosition());
      }
    } while (!response.getComplete());
    return response.getFindingsList();
  }
}
