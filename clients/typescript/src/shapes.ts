// Says which parts of a schema may describe the members of an object or an array, without running the schema.

import { layoutOf } from "./layout.js";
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

/** Whether one of the schemas declares the field at this path of the data. */
export function declares(schemas: Schema[], data: unknown, [key, ...below]: Path): boolean {
  if (key === undefined) return schemas.length > 0;
  return declares(declaredParts(schemas, key, Array.isArray(data)), Object(data)[key], below);
}

/** Whether `wider` declares every field of the data that `narrower` declares, at any depth. */
export function declaresAsMuch(wider: Schema[], narrower: Schema[], data: unknown): boolean {
  if (narrower.length === 0) return true;
  if (wider.length === 0) return false;
  if (typeof data !== "object" || data === null) return true;
  const isList = Array.isArray(data);
  return Object.entries(data).every(([key, member]) =>
    declaresAsMuch(declaredParts(wider, key, isList), declaredParts(narrower, key, isList), member),
  );
}

/** The schemas of an element, or of a field that has its own. The rest of an object declares no field. */
function declaredParts(schemas: Schema[], key: string, isElement: boolean): Schema[] {
  const parts = schemas.flatMap(shapesOf).flatMap((shape) => {
    const layout = layoutOf(shape);
    if (layout.kind !== "collection" || layout.isList !== isElement) return [];
    if (Object.hasOwn(layout.named, key)) return [layout.named[key] as Schema];
    return isElement && layout.rest ? [layout.rest] : [];
  });
  return [...new Set(parts)];
}
