// Reads the null that other languages store for a field without a value.

import { andThen, type Eventually } from "./eventually.js";
import type { JsonSchema } from "./json-schema.js";
import { layoutOf } from "./layout.js";
import { isRemovable, withoutNulls } from "./null-data.js";
import { type FoundNull, NullSearch, nullsInMember } from "./null-search.js";
import type { Schema } from "./schema-parts.js";
import { shapesOf } from "./shapes.js";
import { isObject } from "./stored.js";
import { STORED_AS } from "./stored-forms.js";

/**
 * The data without each null that stands for a missing optional field, as it does for a node. Throws if the schema would
 * turn any other null into a value, or would pass over it to a laxer option or a fallback.
 */
export function settleNulls(
  schema: Schema,
  data: unknown,
  refusal = "",
  changed = new Set<unknown>(),
): Eventually<unknown> {
  const search = new NullSearch(changed);
  return andThen(search.find(schema, data), (found) => {
    if (found.length === 0) return data;
    const unreadable = found.find(({ isMissing, path }) => !isMissing || !isRemovable(data, path));
    if (unreadable) throw new TypeError(refusal + describe(unreadable));
    const paths = found.map(({ path }) => path);
    const settled = withoutNulls(data, paths, changed);
    // Without these nulls a union may take another option, and a function may put them back.
    return search.hasRunSchema ? settleNulls(schema, settled, refusal, changed) : settled;
  });
}

function describe({ path, coercion }: FoundNull): string {
  const name = path.join(".") || "data";
  const problem = coercion ? `${coercion} would turn into another value` : "its schema does not take";
  return `${name}: is null, which ${problem}: make it nullable`;
}

/** The stored name, and then the former ones, of the field at a dotted path of the code. */
type NamesOf = (path: string, key: string) => readonly [string, ...string[]];

/** Lets a derived schema take each null that `settleNulls` removes. Otherwise a strict boundary would refuse it. */
export function admitNulls(derived: JsonSchema, schema: Schema, namesOf: NamesOf, parent = ""): void {
  const branches = [derived.anyOf, derived.allOf].flat().filter(isObject);
  for (const branch of branches) admitNulls(branch, schema, namesOf, parent);
  for (const shape of shapesOf(schema)) {
    const layout = layoutOf(shape);
    if (layout.kind !== "collection") continue;
    const rest = layout.isList ? derived.items : derived.additionalProperties;
    if (layout.rest && isObject(rest)) admitNulls(rest, layout.rest, namesOf, parent);
    if (layout.isList) continue;
    for (const [key, field] of Object.entries(layout.named)) {
      const path = parent ? `${parent}.${key}` : key;
      const [name] = namesOf(path, key);
      const described: unknown = Object(derived.properties)[name];
      if (!isObject(described)) continue;
      admitNulls(described, field, namesOf, path);
      // Of an asynchronous field, it is not known in time.
      const found = nullsInMember(shape, key);
      const isMissing = Array.isArray(found) && found.some((one) => one.isMissing && one.path.length === 0);
      if (isMissing && ![derived.required].flat().includes(name)) addNull(described);
    }
  }
}

function addNull(described: JsonSchema): void {
  const { type, anyOf, [STORED_AS]: form } = described;
  if (type) described.type = [...new Set([type, "null"].flat())];
  if (Array.isArray(described.enum)) described.enum = [...new Set([...described.enum, null])];
  if (Array.isArray(anyOf) && !anyOf.some((branch) => branch.type === "null")) anyOf.push({ type: "null" });
  if (isObject(form) && form.type) form.type = [...new Set([form.type, "null"].flat())];
}
