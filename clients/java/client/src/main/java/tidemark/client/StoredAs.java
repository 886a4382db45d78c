package tidemark.client;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/** The stored type of an event class. Without it, that is the simple name of the class. */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
public @interface StoredAs {
  /** The type of new events; if empty, the simple name of the class. */
  String value() default "";

  /** Former types, which selections also find. */
  String[] formerly() default {};
}
