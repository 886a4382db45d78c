// Derives the JSON Schema of what is stored for an event type, from the Standard JSON Schema of its validator.

import type { Probe } from "./probe.js";
import { isObject } from "./stored.js";
import { type StoredField, Untranslatable } from "./stored-field.js";
import { pinned, storedFormOf, unpinned } from "./stored-forms.js";

export type JsonSchema = Record<string, unknown>;

interface Fields {
  fieldsOf(path: string): StoredField[];
  namesOf(path: string, key: string): readonly [string, ...string[]];
}

/**
 * Keeps names, JSON types, enums and stored forms. A description or a random default would make a new schema each time
 * it changes, and most patterns mean other things in JavaScript than to a node.
 */
export function storedSchema(root: JsonSchema, fields: Fields): JsonSchema {
  /** Without a `path`, no selection leads to the value. */
  function stored(given: unknown, path: string | undefined, probes: Probe[], parents: JsonSchema[]): JsonSchema {
    if (!isObject(given) || parents.includes(given)) return {};
    const inner = (schema: unknown, at?: string, by: Probe[] = []) => stored(schema, at, by, [...parents, given]);
    const tuple: unknown[] = Array.isArray(given.prefixItems) ? given.prefixItems : [];
    const below = (key: PropertyKey) => probes.map((probe) => probe.below(key, tuple.length));
    if (typeof given.$ref === "string")
      return inner(Object(root.$defs)[given.$ref.replace("#/$defs/", "")], path, probes);
    const each = (parts: unknown) => {
      if (!Array.isArray(parts)) return undefined;
      // A probe cannot tell which part has read its value.
      const open = parts.filter((part) => part.type !== "null" && !part.enum && !("const" in Object(part)));
      return parts.map((part) => inner(part, path, open.length === 1 && part === open[0] ? probes : []));
    };
    const schema: JsonSchema = {
      type: given.type,
      enum: "const" in given ? [given.const] : given.enum,
      anyOf: each(given.anyOf ?? given.oneOf),
      allOf: each(given.allOf),
      items: given.items && !given.prefixItems ? inner(given.items, path, below(0)) : undefined,
      additionalProperties: given.patternProperties
        ? {}
        : given.additionalProperties
          ? inner(given.additionalProperties, undefined, below("1"))
          : undefined,
    };
    if (!isObject(given.properties)) {
      const keys = Object(given.propertyNames).type === "string" ? inner(given.propertyNames) : undefined;
      return pinned(schema, {
        ...storedFormOf(given, probes),
        prefixItems: tuple.length ? tuple.map((one, at) => inner(one, undefined, below(at))) : undefined,
        items: tuple.length && given.items ? inner(given.items, undefined, below(tuple.length)) : undefined,
        propertyNames: JSON.stringify(keys) === '{"type":"string"}' ? undefined : keys,
      });
    }
    const [required, alsoRequired, names]: [string[], string[], string[]] = [[], [], []];
    const properties = Object.entries(given.properties).map(([key, property]) => {
      const at = path === "" ? key : path && `${path}.${key}`;
      const found = at ? fieldsAt(fields, at) : [];
      const leaves = at ? found.map(({ leaf }) => leaf) : below(key);
      const own = inner(property, at, leaves);
      const known = unpinned(own) !== "{}" ? own : probed(found);
      const [name, ...former] = at ? fields.namesOf(at, key) : [key];
      names.push(name, ...former);
      if ([given.required].flat().includes(key)) {
        // What may be anything may also be `undefined`, which is not stored.
        if (known) required.push(name);
        else if (leaves.length > 0 && leaves.every((leaf) => leaf.read(undefined) === "rejected"))
          alsoRequired.push(name);
      }
      return [name, { ...own, ...known, "x-formerly": listed(former) }];
    });
    const isClosed = given.additionalProperties === false && !parents.some(({ allOf }) => allOf);
    return pinned(
      { ...schema, properties: Object.fromEntries(properties), required },
      { required: listed(alsoRequired), propertyNames: isClosed ? { enum: names.sort() } : undefined },
    );
  }
  return stored(root, "", [], []);
}

export function listed(names: readonly string[]): readonly string[] | undefined {
  return names.length > 0 ? names : undefined;
}

/** JSON Schema knows no transformations, dates and `bigint`, but selections have tried them. */
function probed([field, ...others]: StoredField[]): JsonSchema | undefined {
  if (field?.kinds.size !== 1 || field.isArray || others.length > 0 || field.vacant.at(-1)?.length) return undefined;
  const [kind] = field.kinds;
  return { type: kind === "text" ? "string" : kind };
}

function fieldsAt({ fieldsOf }: Fields, path: string): StoredField[] {
  try {
    return fieldsOf(path);
  } catch (error) {
    if (error instanceof Untranslatable) return [];
    throw error;
  }
}
