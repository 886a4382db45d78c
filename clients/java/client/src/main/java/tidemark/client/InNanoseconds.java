package tidemark.client;

import com.fasterxml.jackson.annotation.JacksonAnnotationsInside;
import com.fasterxml.jackson.databind.annotation.JsonDeserialize;
import com.fasterxml.jackson.databind.annotation.JsonSerialize;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Stores a {@link java.time.Duration} as a whole number of nanoseconds, which is the form that all
 * clients share. Jackson's own module for times stores seconds, and takes any number for seconds.
 */
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.FIELD, ElementType.METHOD, ElementType.PARAMETER})
@JacksonAnnotationsInside
@JsonSerialize(using = Nanoseconds.Writer.class)
@JsonDeserialize(using = Nanoseconds.Reader.class)
public @interface InNanoseconds {}
