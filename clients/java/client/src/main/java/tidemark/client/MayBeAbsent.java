package tidemark.client;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Marks a component of an event that stored events may lack, because it was added later or was
 * erased. It is then null, 0 or false. The constructor of the record may replace that by a constant
 * default, which selections take into account:
 *
 * <pre>{@code
 * record Redeemed(String code, @MayBeAbsent String shop) {
 *   Redeemed {
 *     shop = shop == null ? "main" : shop;
 *   }
 * }
 * }</pre>
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.FIELD, ElementType.METHOD, ElementType.PARAMETER})
public @interface MayBeAbsent {}
