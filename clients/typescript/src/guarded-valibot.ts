// Copies a schema of Valibot so that each conversion in it refuses null, by whichever way the null gets there.

import { coercedNull, type Fields, GuardedFields } from "./guarded-fields.js";
import type { Schema } from "./schema-parts.js";

interface Dataset {
  value: unknown;
  typed?: boolean;
  issues?: object[];
}

type Outcome = Dataset | Promise<Dataset>;
type Run = (dataset: Dataset, config: object) => Outcome;

/** A schema or an action. */
interface Step extends Schema {
  kind: string;
  reference(...parts: unknown[]): Step;
  "~run": Run;
  pipe?: Step[];
  entries?: Fields;
  getter?(input: unknown): Step | Promise<Step>;
  fallback?: unknown;
}

/** The actions that make another value of null, as `z.coerce` does. */
export const CONVERSIONS: unknown[] = ["to_date", "to_number", "to_string", "to_boolean"];

/** Where a schema has another, or a list of them, that gets the value or a part of it. */
const PARTS = ["wrapped", "options", "item", "items", "rest", "key", "value"];

const CONTAINERS: unknown[] = [
  ...["object", "loose_object", "strict_object", "object_with_rest", "record", "map"],
  ...["tuple", "loose_tuple", "strict_tuple", "tuple_with_rest", "array", "set"],
  ...["optional", "exact_optional", "undefinedable", "nullable", "nullish"],
  ...["non_optional", "non_nullable", "non_nullish", "union", "variant", "intersect", "lazy"],
];

const copies = new WeakMap<Schema, Step>();

export function guardedValibot(schema: Schema): Schema {
  if (!isStep(schema)) return schema;
  let copy = copies.get(schema);
  if (!copy) {
    copy = mayConvert(schema) ? guarded(schema) : schema;
    copies.set(schema, copy);
  }
  return copy;
}

function isStep(part: unknown): part is Step {
  return typeof (part as Partial<Step> | undefined)?.["~run"] === "function";
}

/** A getter is not followed, because it may lead on for ever. */
function mayConvert(step: Step): boolean {
  if (CONVERSIONS.includes(step.type) || step.type === "lazy") return true;
  const fields = Object.values(Object.getOwnPropertyDescriptors(step.entries ?? {}));
  if (fields.some((field) => field.get)) return true;
  const parts = step.pipe ?? [...fields.map((field) => field.value), ...PARTS.flatMap((name) => Object(step)[name])];
  return parts.filter(isStep).some(mayConvert);
}

function guarded(step: Step): Step {
  if (step.kind !== "schema") return CONVERSIONS.includes(step.type) ? guardedConversion(step) : step;
  // Only Valibot's own schemas are known to work as a copy.
  if (!step.pipe && !CONTAINERS.includes(step.type)) return step;
  const copy = step.pipe ? guardedPipe(step, step.pipe) : guardedContainer(step);
  // A pipe has all properties of its first schema, which applies its fallback itself.
  const hasOwnFallback = step.fallback !== step.pipe?.[0]?.fallback;
  if (hasOwnFallback) copy["~run"] = withFallback(copy["~run"], step.fallback);
  const validate = (value: unknown) => copy["~run"]({ value }, {});
  return Object.assign(copy, { "~standard": { ...step["~standard"], validate } });
}

function guardedConversion(action: Step): Step {
  const message = coercedNull("its schema");
  const run: Run = (dataset, config) => {
    // It stays typed, so that a union reports this issue and its path, and not just that no option fits.
    if (dataset.value === null) dataset.issues = [{ kind: action.kind, type: action.type, input: null, message }];
    return action["~run"](dataset, config);
  };
  return { ...action, "~run": run };
}

/** The pipe of Valibot does not look its steps up in the schema, so a copy has to run them itself. */
function guardedPipe(schema: Step, originals: Step[]): Step {
  const steps = originals.filter(({ kind }) => kind !== "metadata").map(guardedValibot) as Step[];
  const runFrom = (index: number, dataset: Dataset, config: object): Outcome => {
    const step = steps[index];
    if (!step) return dataset;
    const needsValidInput = step.kind === "schema" || step.kind === "transformation";
    if (dataset.issues && needsValidInput) return Object.assign(dataset, { typed: false });
    return after(step["~run"](dataset, config), (next) => runFrom(index + 1, next, config));
  };
  return { ...schema, "~run": (dataset, config) => runFrom(0, dataset, config) };
}

function guardedContainer(schema: Step): Step {
  const copy: Step = { ...schema };
  for (const name of PARTS.filter((name) => name in schema)) {
    const part = Object(schema)[name];
    Object(copy)[name] = Array.isArray(part) ? part.map(guardedValibot) : guardedValibot(part);
  }
  const { getter, entries } = schema;
  if (getter) copy.getter = (input) => after(getter(input), (inner) => guardedValibot(inner) as Step);
  const guard = entries && new GuardedFields(entries, guardedValibot);
  if (guard) copy.entries = guard.fields;
  // Wrappers such as `fallback` and `message` run the original. A new schema of the same type runs the parts of `this`.
  const run = schema.reference([], [])["~run"];
  copy["~run"] = (dataset, config) => {
    if (guard) dataset.value = guard.withoutMissing(dataset.value);
    return run.call(copy, dataset, config);
  };
  return copy;
}

function withFallback(run: Run, fallback: unknown): Run {
  return (dataset, config) =>
    after(run(dataset, config), (result): Outcome => {
      if (!result.issues) return result;
      const chosen: unknown = typeof fallback === "function" ? fallback(result, config) : fallback;
      return after(chosen, (value): Dataset => ({ typed: true, value }));
    });
}

function after<T, U>(value: T | Promise<T>, next: (value: T) => U | Promise<U>): U | Promise<U> {
  return value instanceof Promise ? value.then(next) : next(value);
}
