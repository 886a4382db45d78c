package tidemark.client.testing;

import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;

/**
 * Passes a {@link Fixture} to a test and its {@code BeforeEach} methods, and closes it afterwards.
 *
 * <p>Put {@code @ExtendWith(TidemarkExtension.class)} on the test class.
 */
public final class TidemarkExtension implements ParameterResolver, AfterEachCallback {
  private static final ExtensionContext.Namespace NAMESPACE =
      ExtensionContext.Namespace.create(TidemarkExtension.class);

  /** JUnit calls it. */
  public TidemarkExtension() {}

  @Override
  public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
    return parameter.getParameter().getType() == Fixture.class
        && context.getTestMethod().isPresent();
  }

  @Override
  public Fixture resolveParameter(ParameterContext parameter, ExtensionContext context) {
    // JUnit 5 has no computeIfAbsent, and JUnit 6 deprecates getOrComputeIfAbsent.
    ExtensionContext.Store store = context.getStore(NAMESPACE);
    if (store.get(Fixture.class) == null) {
      store.put(Fixture.class, Fixture.create());
    }
    return store.get(Fixture.class, Fixture.class);
  }

  @Override
  public void afterEach(ExtensionContext context) {
    Fixture fixture = context.getStore(NAMESPACE).remove(Fixture.class, Fixture.class);
    if (fixture != null) {
      fixture.close();
    }
  }
}
