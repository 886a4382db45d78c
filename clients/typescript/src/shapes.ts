// Says which parts of a schema may describe the members of an object or an array.

import { type Collection, layoutOf, partsOf } from "./layout.js";
import type { Path } from "./null-data.js";
import type { Schema } from "./schema-parts.js";

/** The schemas that get the stored data as it is: without their wrappers, and each part of a union or intersection by itself. */
export function shapesOf(schema: Schema): Schema[] {
  const layout = layoutOf(schema);
  switch (layout.kind) {
    case "nullable":
      return shapesOf(layout.inner);
    case "shared":
      return layout.parts.flatMap(shapesOf);
    case "union":
      return layout.options.flatMap(shapesOf);
    case "pipe": {
      const deciding = layout.steps.find((step) => !takesAnything(step));
      return deciding ? shapesOf(deciding) : [schema];
    }
    default:
      return [schema];
  }
}

/** Whether the schema hands on all data as it is. */
function takesAnything(schema: Schema): boolean {
  const layout = layoutOf(schema);
  if (layout.kind === "opaque") return schema.type === "any" || schema.type === "unknown";
  if (layout.kind !== "collection" || Object.keys(layout.named).length > 0) return false;
  return layout.rest !== undefined && layoutOf(layout.rest).kind === "opaque" && takesAnything(layout.rest);
}

/** The schemas of a member, by how an object has declared it. An element counts as named. */
interface Parts {
  named: Schema[];
  rest: Schema[];
}

/** Whether one of the schemas reads the member at this path of the data. */
export function reads(schemas: Schema[], data: unknown, [key, ...below]: Path): boolean {
  if (key === undefined) return schemas.length > 0;
  const { named, rest } = partsAt(schemas, data, key);
  return reads([...named, ...rest], Object(data)[key], below);
}

/** Whether `wider` reads every member of the data that `narrower` reads, and names every field that it names. */
export function readsAsMuch(wider: Schema[], narrower: Schema[], data: unknown): boolean {
  if (narrower.length === 0) return true;
  if (wider.length === 0) return false;
  if (typeof data !== "object" || data === null) return true;
  return Object.entries(data).every(([key, member]) => {
    const theirs = partsAt(wider, data, key);
    const own = partsAt(narrower, data, key);
    if (own.named.length > 0) return readsAsMuch(theirs.named, own.named, member);
    return readsAsMuch([...theirs.named, ...theirs.rest], own.rest, member);
  });
}

function partsAt(schemas: Schema[], data: unknown, key: string): Parts {
  const named = new Set<Schema>();
  const rest = new Set<Schema>();
  for (const collection of schemas.flatMap((schema) => collectionsOf(schema, data))) {
    if (collection.isList !== Array.isArray(data)) continue;
    if (Object.hasOwn(collection.named, key)) named.add(collection.named[key] as Schema);
    else if (collection.rest) (collection.isList ? named : rest).add(collection.rest);
  }
  return { named: [...named], rest: [...rest] };
}

/** Unlike `shapesOf`, this looks behind the functions of the application, most of which leave the names of fields as they are. */
function collectionsOf(schema: Schema, data: unknown): Collection[] {
  const layout = layoutOf(schema);
  if (layout.kind === "collection") return [layout];
  if (layout.kind !== "chosen") return partsOf(layout).flatMap((part) => collectionsOf(part, data));
  const chosen = layout.choose(data);
  return chosen && !(chosen instanceof Promise) ? collectionsOf(chosen, data) : [];
}
