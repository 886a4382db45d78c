// Describes how a schema of Zod or Valibot hands its input on to its parts, in the same terms for each library.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import type { Eventually } from "./eventually.js";
import { remembered } from "./remembered.js";
import type { Schema } from "./schema-parts.js";

/** An object, a record, a tuple, an array, a set or a map. `rest` gets whatever `named` has no schema for. */
export interface Collection {
  kind: "collection";
  named: Record<string, Schema>;
  rest: Schema | undefined;
  /** It takes an array. */
  isList: boolean;
}

/** The first option that accepts the input gets it. */
export interface Union {
  kind: "union";
  options: Schema[];
  discriminator: string | undefined;
}

export type Layout =
  | Collection
  | Union
  | { kind: "opaque" }
  | { kind: "coercion"; name: string }
  /** Each part gets the same input, as within a wrapper or an intersection. */
  | { kind: "shared"; parts: Schema[] }
  /** The inner schema gets any input but null. */
  | { kind: "nullable"; inner: Schema }
  /** Each step gets the result of the one before. */
  | { kind: "pipe"; steps: Schema[] }
  /** The `lazy` of Valibot, which may choose another schema for each input. It chooses none if it throws. */
  | { kind: "chosen"; choose(input: unknown): Eventually<Schema | undefined> };

type Transformation = (value: unknown, context: object) => unknown;

/** The definitions of Zod 3 and 4 have the same names for most parts. */
interface ZodDefinition {
  /** In Zod 4, the kind of schema. In Zod 3, the element of an array or the schema within a brand. */
  type?: string | Schema;
  typeName?: string;
  coerce?: boolean;
  innerType?: Schema;
  getter?(): Schema;
  left?: Schema;
  right?: Schema;
  options?: Schema[];
  discriminator?: string;
  in?: Schema;
  out?: Schema;
  /** What a codec does between `in` and `out`. */
  transform?: Transformation;
  /** In Zod 3, the schema that has the `effect`. */
  schema?: Schema;
  effect?: { type: string; transform: Transformation };
  shape?: Record<string, Schema> | (() => Record<string, Schema>);
  catchall?: Schema;
  unknownKeys?: string;
  items?: Schema[];
  rest?: Schema | null;
  element?: Schema;
  valueType?: Schema;
}

/** A schema or an action. */
interface ValibotPart extends Schema {
  kind: string;
  "~run"(dataset: { typed: boolean; value: unknown }, config: object): StandardSchemaV1.Result<unknown>;
  pipe?: ValibotPart[];
  wrapped?: Schema;
  getter?(input: unknown): Eventually<Schema>;
  options?: Schema[];
  key?: unknown;
  entries?: Record<string, Schema>;
  items?: Schema[];
  rest?: Schema;
  item?: Schema;
  value?: Schema;
}

/** The actions of Valibot that make another value of null, as `z.coerce` does. */
const CONVERSIONS: unknown[] = ["to_date", "to_number", "to_string", "to_boolean"];

const OPAQUE: Layout = { kind: "opaque" };

/** Stands for the fields that a loose object passes through. */
const ANYTHING: Schema = { ...schemaOf((value) => ({ value })), type: "unknown" };

/** The steps that `valibotStep` has made of such actions. */
const conversions = new WeakSet<Schema>();

export const layoutOf = remembered((schema: Schema): Layout => {
  if (conversions.has(schema)) return { kind: "coercion", name: "its schema" };
  const definition = zodDefinitionOf(schema);
  if (definition) return zodLayout(definition);
  return "~run" in schema ? valibotLayout(schema as ValibotPart) : OPAQUE;
});

/** The function of a bare `z.transform`, as a schema. Zod itself would turn an exception of it into a promise. */
export function bareTransformOf(schema: Schema): Schema | undefined {
  const { type, innerType, transform } = zodDefinitionOf(schema) ?? {};
  if (innerType && (type === "optional" || type === "readonly")) return bareTransformOf(innerType);
  return transform && type === "transform" ? zodStep(transform) : undefined;
}

/** The schemas within one. Those of a `chosen` one are not known without an input. */
export function partsOf(layout: Layout): Schema[] {
  switch (layout.kind) {
    case "collection":
      return Object.values(layout.named).concat(layout.rest ?? []);
    case "union":
      return layout.options;
    case "shared":
      return layout.parts;
    case "nullable":
      return [layout.inner];
    case "pipe":
      return layout.steps;
    default:
      return [];
  }
}

/** What is read for a missing field that is declared as optional. The field itself may refuse `undefined`, as `exactOptional` does. */
export function missingValueOf(field: Schema): { value: unknown } | undefined {
  if (zodDefinitionOf(field)?.type === "optional") return { value: undefined };
  return field.type === "exact_optional" ? { value: field.default } : undefined;
}

/** With `catch` or `fallback`, the application has chosen a value for whatever cannot be read. */
export function hasChosenValue(schema: Schema): boolean {
  const definition = zodDefinitionOf(schema);
  return definition ? definition.type === "catch" || definition.typeName === "ZodCatch" : "fallback" in schema;
}

function zodDefinitionOf(schema: Schema): ZodDefinition | undefined {
  const { _zod, _def } = schema as { _zod?: { def: ZodDefinition }; _def?: ZodDefinition };
  return _zod?.def ?? _def;
}

function zodLayout(definition: ZodDefinition): Layout {
  const { type, typeName, innerType, left, right, options, discriminator, schema, effect, shape } = definition;
  if (definition.coerce) return { kind: "coercion", name: "z.coerce" };
  if (innerType && (type === "nullable" || typeName === "ZodNullable")) return { kind: "nullable", inner: innerType };
  if (schema && effect?.type === "preprocess") return { kind: "pipe", steps: [zodStep(effect.transform), schema] };
  const inner = innerType ?? schema ?? definition.getter?.() ?? (typeName === "ZodBranded" && (type as Schema));
  if (inner) return { kind: "shared", parts: [inner] };
  if (left && right) return { kind: "shared", parts: [left, right] };
  if (options) return { kind: "union", options, discriminator };
  if (definition.in && definition.out) {
    const between = definition.transform ? [zodStep(definition.transform)] : [];
    return { kind: "pipe", steps: [definition.in, ...between, definition.out] };
  }
  const element = typeName === "ZodArray" ? (type as Schema) : definition.element;
  const named = typeof shape === "function" ? shape() : (shape ?? definition.items);
  const rest = catchallOf(definition) ?? definition.rest ?? element ?? definition.valueType;
  return collection(named, rest, Boolean(element ?? definition.items));
}

/** Zod gives `never` to an object that keeps no other fields. Zod 3 has no schema for those that it passes through. */
function catchallOf({ catchall, unknownKeys }: ZodDefinition): Schema | undefined {
  const { type, typeName } = (catchall && zodDefinitionOf(catchall)) ?? {};
  if (type !== "never" && typeName !== "ZodNever") return catchall;
  return unknownKeys === "passthrough" ? ANYTHING : undefined;
}

function valibotLayout(schema: ValibotPart): Layout {
  const { type, pipe, wrapped, getter, options, key } = schema;
  // A pipe also has all properties of its first schema, so it must be recognised first.
  if (pipe) return { kind: "pipe", steps: pipe.filter(({ kind }) => kind !== "metadata").map(valibotStep) };
  if (wrapped && (type === "nullable" || type === "nullish")) return { kind: "nullable", inner: wrapped };
  if (wrapped) return { kind: "shared", parts: [wrapped] };
  if (getter) return { kind: "chosen", choose: (input) => chosenBy(getter, input) };
  if (options && type === "intersect") return { kind: "shared", parts: options };
  if (options && type === "union") return { kind: "union", options, discriminator: undefined };
  if (options && type === "variant") return { kind: "union", options, discriminator: String(key) };
  const rest = schema.rest ?? schema.item ?? schema.value ?? (type === "loose_object" ? ANYTHING : undefined);
  return collection(schema.entries ?? schema.items, rest, Boolean(schema.item ?? schema.items));
}

function chosenBy(getter: (input: unknown) => Eventually<Schema>, input: unknown): Eventually<Schema | undefined> {
  try {
    const chosen = getter(input);
    return chosen instanceof Promise ? chosen.catch(() => undefined) : chosen;
  } catch {
    return undefined;
  }
}

function collection(
  named: Record<string, Schema> | Schema[] | undefined,
  rest: Schema | undefined,
  isList: boolean,
): Layout {
  if (!named && !rest) return OPAQUE;
  return { kind: "collection", named: Object.fromEntries(Object.entries(named ?? {})), rest, isList };
}

/** A function of the application, as a schema that can be run by itself. */
function zodStep(transform: Transformation): Schema {
  return schemaOf((input) => {
    const output = transform(input, { value: input, path: [], issues: [], addIssue() {} });
    return output instanceof Promise ? output.then((value) => ({ value })) : { value: output };
  });
}

/** An item of a pipe, as a schema that can be run by itself. */
function valibotStep(item: ValibotPart): Schema {
  if (item.kind === "schema") return item;
  const step = schemaOf((value) => item["~run"]({ typed: true, value }, {}));
  if (CONVERSIONS.includes(item.type)) conversions.add(step);
  return step;
}

function schemaOf(validate: Schema["~standard"]["validate"]): Schema {
  return { "~standard": { version: 1, vendor: "tidemark", validate } };
}
