// Copies a schema of Zod so that each `z.coerce` in it refuses null, by whichever way the null gets there.

import { coercedNull, type Fields, GuardedFields } from "./guarded-fields.js";
import type { Schema } from "./schema-parts.js";

interface Payload {
  value: unknown;
  issues: object[];
}

interface Definition {
  type: string;
  coerce?: boolean;
  shape?: Fields;
  getter?: () => Schema;
}

/** What Zod 4 offers to libraries. */
interface ZodSchema extends Schema {
  _zod: {
    def: Definition;
    constr: new (definition: Definition) => ZodSchema;
    run(payload: Payload, context: unknown): unknown;
  };
}

/** Where a definition has a schema, or a list of them, that gets the value or a part of it. */
const PARTS = [
  ...["innerType", "in", "out", "left", "right", "options"],
  ...["element", "items", "rest", "catchall", "keyType", "valueType"],
];

const copies = new WeakMap<Schema, Schema>();

function isZod(schema: unknown): schema is ZodSchema {
  return Boolean((schema as Partial<ZodSchema> | undefined)?._zod);
}

export function guardedZod(schema: Schema): Schema {
  if (!isZod(schema)) return schema;
  let copy = copies.get(schema);
  if (!copy) {
    copy = guarded(schema);
    copies.set(schema, copy);
  }
  return copy;
}

function guarded(schema: ZodSchema): Schema {
  const { def } = schema._zod;
  if (def.coerce) return guardedCoercion(schema);
  if (def.type === "object" && def.shape) return guardedObject(schema, def.shape);
  if (def.type === "lazy") return guardedLazy(schema);
  const parts = changedParts(def);
  return Object.keys(parts).length > 0 ? copyWith(schema, parts) : schema;
}

function guardedCoercion(schema: ZodSchema): Schema {
  const message = coercedNull("z.coerce");
  return precededBy(copyWith(schema, {}), (payload) => {
    // With `continue`, a union reports this issue and its path, and not just that no option fits.
    if (payload.value === null) payload.issues.push({ code: "custom", message, input: null, continue: true });
  });
}

function guardedObject(schema: ZodSchema, shape: Fields): Schema {
  const guard = new GuardedFields(shape, guardedZod);
  const copy = copyWith(schema, { ...changedParts(schema._zod.def), shape: guard.fields });
  return precededBy(copy, (payload) => {
    payload.value = guard.withoutMissing(payload.value);
  });
}

function guardedLazy(schema: ZodSchema): Schema {
  const getter = () => guardedZod(schema._zod.def.getter?.() as Schema);
  // Zod keeps the result of the original getter in the definition.
  return copyWith(schema, { getter, _cachedInner: undefined });
}

function changedParts(definition: Definition): Record<string, unknown> {
  const changed: Record<string, unknown> = {};
  for (const name of PARTS) {
    const part = Object(definition)[name];
    const originals: Schema[] = [part].flat();
    const parts = originals.map(guardedZod);
    const isChanged = parts.some((one, index) => one !== originals[index]);
    if (isChanged) changed[name] = Array.isArray(part) ? parts : parts[0];
  }
  return changed;
}

function copyWith({ _zod: { def, constr } }: ZodSchema, changes: object): ZodSchema {
  // By descriptors, because a default is a getter that may give a new value each time.
  const descriptors = { ...Object.getOwnPropertyDescriptors(def), ...Object.getOwnPropertyDescriptors(changes) };
  return new constr(Object.defineProperties({}, descriptors) as Definition);
}

/** Changes the copy, so that it first does `step`. */
function precededBy(copy: ZodSchema, step: (payload: Payload) => void): Schema {
  const { run } = copy._zod;
  copy._zod.run = (payload, context) => {
    step(payload);
    return run(payload, context);
  };
  return copy;
}
