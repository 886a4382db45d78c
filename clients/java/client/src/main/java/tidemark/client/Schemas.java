package tidemark.client;

import java.util.List;
import java.util.stream.Stream;
import tidemark.v1.CheckQueryRequest;
import tidemark.v1.CheckQueryResponse;
import tidemark.v1.DeclareSchemasRequest;
import tidemark.v1.DeclaredSchema;
import tidemark.v1.EventTypesGrpc;
import tidemark.v1.QueryFinding;
import tidemark.v1.SchemaMode;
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
    var request =
        DeclareSchemasRequest.newBuilder()
            .setBoundary(boundary)
            .addAllSchemas(types.schemas(type -> true, List.of(attributes)));
    var method = EventTypesGrpc.getDeclareSchemasMethod();
    var response = calls.unary(method, request.setDryRun(true).build());
    if (response.getSchemasList().stream().anyMatch(DeclaredSchema::getIsNew)) {
      response = calls.unary(method, request.setDryRun(false).build());
    }
    response
        .getWarningsList()
        .forEach(warning -> Log.LOG.log(System.Logger.Level.WARNING, warning));
    return response.getSchemasList();
  }

  /**
   * Reports the stored events that lack a field which these models compare, or have it in another
   * JSON type. The node may have to read the whole boundary, so call it before a deployment and not
   * at every start.
   */
  public List<QueryFinding> check(Model<?>... models) {
    return Stream.of(models)
        .flatMap(model -> model.facts.stream())
        .flatMap(facts -> findingsOf(Latest.queryOf(facts)).stream())
        .distinct()
        .toList();
  }

  /** Sets what the schemas do. To become strict, the node may have to read the whole boundary. */
  public void setMode(SchemaMode mode) {
    var request = SetSchemaModeRequest.newBuilder().setBoundary(boundary).setMode(mode).build();
    boolean isComplete = false;
    while (!isComplete) {
      isComplete = calls.unary(EventTypesGrpc.getSetSchemaModeMethod(), request).getComplete();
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
    } while (!response.getComplete());
    return response.getFindingsList();
  }
}
