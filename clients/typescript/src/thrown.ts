// Names the field whose transformation has thrown. A validator names only the fields of its own issues.

import { objectsOf, type Schema } from "./schema-parts.js";
import { isObject } from "./stored.js";

/** The error with the field before its message, if a field of `data` fails in the same way by itself. */
export async function withField(error: unknown, schema: Schema, data: unknown): Promise<unknown> {
  const path = await throwingPath(String(error), schema, data);
  if (path.length === 0) return error;
  return new TypeError(`${path.join(".")}: ${error instanceof Error ? error.message : error}`, { cause: error });
}

async function throwingPath(error: string, schema: Schema, data: unknown): Promise<string[]> {
  for (const object of [data].flat().filter(isObject)) {
    for (const [key, field] of (objectsOf(schema) ?? []).flatMap(({ fields }) => Object.entries(fields))) {
      try {
        await field["~standard"].validate(object[key]);
      } catch (own) {
        if (String(own) === error) return [key, ...(await throwingPath(error, field, object[key]))];
      }
    }
  }
  return [];
}
