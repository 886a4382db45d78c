package tidemark.conformance;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.annotation.JsonProperty;
import com.fasterxml.jackson.core.json.JsonWriteFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.json.JsonMapper;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.lang.reflect.RecordComponent;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import tidemark.client.Client;
import tidemark.client.Criteria;
import tidemark.client.Key;
import tidemark.client.Options;
import tidemark.client.Selection;
import tidemark.conformance.Kinds.Kind;
import tidemark.v1.QueryFinding;

/** The program that {@code scripts/check/exchange/exchangers.py} describes. */
public final class Exchanger {
  private static final ObjectMapper JSON =
      JsonMapper.builder().enable(JsonWriteFeature.ESCAPE_NON_ASCII).build();

  record Command(
      @JsonProperty("do") String action,
      String kind,
      String boundary,
      int serial,
      Object value,
      List<String> comparisons) {}

  private final Client client;

  private Exchanger(Client client) {
    this.client = client;
  }

  /** Answers the commands of its standard input. */
  public static void main(String[] arguments) throws IOException, ReflectiveOperationException {
    var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    try (Client client = Client.connect(Options.fromEnvironment())) {
      var exchanger = new Exchanger(client);
      for (String line = input.readLine(); line != null; line = input.readLine()) {
        Command command = JSON.readValue(line, Command.class);
        Kind<?> kind =
            Kinds.ALL.stream()
                .filter(one -> one.name().equals(command.kind()))
                .findAny()
                .orElseThrow();
        Map<String, ?> answer;
        try {
          answer = exchanger.answer(kind, command);
        } catch (RuntimeException e) {
          answer = Map.of("error", e.toString());
        }
        System.out.println(JSON.writeValueAsString(answer));
      }
    }
  }

  private <E> Map<String, ?> answer(Kind<E> kind, Command command)
      throws ReflectiveOperationException {
    switch (command.action()) {
      case "declare" -> client.schemas(command.boundary()).declare(kind.types());
      case "write" -> client.save(command.boundary(), kind.types().encode(eventOf(kind, command)));
      case "check" -> {
        return Map.of("undecodable", undecodable(kind, command.boundary()));
      }
      default -> {
        return read(kind, command);
      }
    }
    return Map.of();
  }

  private static <E> E eventOf(Kind<E> kind, Command command) throws ReflectiveOperationException {
    Object value = command.value() == null ? null : kind.notation().parse().apply(command.value());
    var constructor = kind.type().getDeclaredConstructors()[0];
    Object[] components = {command.serial(), value};
    return kind.type()
        .cast(constructor.newInstance(Arrays.copyOf(components, constructor.getParameterCount())));
  }

  private <E> long undecodable(Kind<E> kind, String boundary) {
    return client.schemas(boundary).check(kind.types().select(kind.type()).latest()).stream()
        .filter(finding -> finding.getField().isEmpty())
        .mapToLong(QueryFinding::getEvents)
        .sum();
  }

  private <E> Map<String, ?> read(Kind<E> kind, Command command)
      throws ReflectiveOperationException {
    Selection<E> own = kind.types().select(kind.type()).where("serial", command.serial());
    E event = client.state(command.boundary(), own.latest()).orElseThrow();
    RecordComponent[] components = kind.type().getRecordComponents();
    Object value = components.length > 1 ? components[1].getAccessor().invoke(event) : null;
    var matches = new HashMap<String, Boolean>();
    for (String comparison : command.comparisons()) {
      Selection<E> selection;
      try {
        selection = own.compare(kind.field(), key -> compare(key, comparison, value));
      } catch (IllegalArgumentException refusal) {
        matches.put(comparison, null);
        continue;
      }
      matches.put(comparison, client.state(command.boundary(), selection.latest()).isPresent());
    }
    var answer = new HashMap<String, Object>(Map.of("matches", matches));
    answer.put("value", value == null ? null : kind.notation().show().apply(value));
    return answer;
  }

  private static Criteria compare(Key key, String comparison, Object value) {
    return switch (comparison) {
      case "eq" -> key.eq(value);
      case "ne" -> key.ne(value);
      case "gt" -> key.gt(value);
      case "gte" -> key.gte(value);
      default -> key.lte(value);
    };
  }
}
