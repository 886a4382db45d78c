// Derives the JSON Schema of what is stored for an event type, from the Standard JSON Schema of its validator.

import { isObject } from "./stored.js";
import { type StoredField, Untranslatable } from "./stored-field.js";

export type JsonSchema = Record<string, unknown>;

interface Fields {
  fieldsOf(path: string): StoredField[];
  formerNames(path: string): readonly string[];
}

/**
 * Keeps names, JSON types and enums. A description or a random default would make a new schema each time it changes,
 * and patterns and lengths mean other things in JavaScript than to a node.
 */
export function storedSchema(root: JsonSchema, fields: Fields): JsonSchema {
  /** Without a `path`, no selection leads to the value. */
  function stored(given: unknown, path: string | undefined, parents: unknown[]): JsonSchema {
    if (!isObject(given) || parents.includes(given)) return {};
    const inner = (schema: unknown, at: string | undefined) => stored(schema, at, [...parents, given]);
    if (typeof given.$ref === "string") return inner(Object(root.$defs)[given.$ref.replace("#/$defs/", "")], path);
    const each = (parts: unknown) => (Array.isArray(parts) ? parts.map((part) => inner(part, path)) : undefined);
    const schema: JsonSchema = {
      type: given.type,
      enum: "const" in given ? [given.const] : given.enum,
      anyOf: each(given.anyOf ?? given.oneOf),
      allOf: each(given.allOf),
      items: given.items && !given.prefixItems ? inner(given.items, path) : undefined,
      additionalProperties: given.patternProperties
        ? {}
        : given.additionalProperties
          ? inner(given.additionalProperties, undefined)
          : undefined,
    };
    if (!isObject(given.properties)) return schema;
    const required: string[] = [];
    const properties = Object.entries(given.properties).map(([key, property]) => {
      const at = path === "" ? key : path && `${path}.${key}`;
      const own = inner(property, at);
      const known = JSON.stringify(own) !== "{}" ? own : at ? probed(fields, at) : undefined;
      // What may be anything may also be `undefined`, which is not stored.
      if (known && [given.required].flat().includes(key)) required.push(key);
      return [key, { ...known, "x-formerly": listed(at ? fields.formerNames(at) : []) }];
    });
    return { ...schema, properties: Object.fromEntries(properties), required };
  }
  return stored(root, "", []);
}

export function listed(names: readonly string[]): readonly string[] | undefined {
  return names.length > 0 ? names : undefined;
}

/** JSON Schema knows no transformations, dates and `bigint`, but selections have tried them. */
function probed({ fieldsOf }: Fields, path: string): JsonSchema | undefined {
  try {
    const [field, ...others] = fieldsOf(path);
    if (field?.kinds.size !== 1 || field.isArray || others.length > 0 || field.vacant.at(-1)?.length) return undefined;
    const [kind] = field.kinds;
    return { type: kind === "text" ? "string" : kind };
  } catch (error) {
    if (error instanceof Untranslatable) return undefined;
    throw error;
  }
}
