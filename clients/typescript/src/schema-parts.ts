// Finds the schemas of fields, in libraries that expose them as Zod and Valibot do. Standard Schema has no way to.

import type { StandardSchemaV1 } from "@standard-schema/spec";

export interface Schema extends StandardSchemaV1 {
  type?: unknown;
  shape?: unknown;
  entries?: unknown;
  options?: unknown;
  literal?: unknown;
  values?: unknown;
  pipe?: unknown;
  wrapped?: unknown;
  default?: unknown;
  element?: unknown;
  item?: unknown;
  rest?: unknown;
  def?: { innerType?: unknown; catchall?: unknown };
}

export interface ObjectPart {
  schema: Schema;
  fields: Record<string, Schema>;
  isInArray: boolean;
}

const ANYTHING: Schema = { "~standard": { version: 1, vendor: "tidemark", validate: (value) => ({ value }) } };

/** The objects that the schema may stand for; nothing if it hides them, as a transformation does. */
export function objectsOf(schema: Schema, isInArray = false): ObjectPart[] | undefined {
  if (hasTransformation(schema)) return undefined;
  const fields = schema.shape ?? schema.entries;
  if (typeof fields === "object" && fields && Object.values(fields).every(isSchema)) {
    return [{ schema, fields: fields as Record<string, Schema>, isInArray }];
  }
  const [inner, item] = [innerOf(schema), schema.element ?? schema.item];
  if (inner) return objectsOf(inner, isInArray);
  if (isSchema(item)) return objectsOf(item, true);
  if (schema.type === "null" || schema.type === "undefined") return [];
  if (!Array.isArray(schema.options) || !schema.options.every(isSchema) || schema.type === "intersect")
    return undefined;
  const parts = schema.options.map((option) => objectsOf(option, isInArray));
  return parts.includes(undefined) ? undefined : parts.flatMap((part) => part ?? []);
}

/** The schema of the keys that an object does not declare, if it keeps them. */
export function otherKeysOf({ type, rest, def }: Schema): Schema | undefined {
  const others = type === "loose_object" ? ANYTHING : (rest ?? def?.catchall);
  return isSchema(others) && others.type !== "never" ? others : undefined;
}

/** All values of an enum or a literal. */
export function choicesOf(schema: Schema): unknown[] | undefined {
  const inner = innerOf(schema);
  if (inner) return choicesOf(inner);
  if (schema.type === "literal") return schema.values instanceof Set ? [...schema.values] : [schema.literal];
  return Array.isArray(schema.options) && !schema.options.some(isSchema) ? schema.options : undefined;
}

/** Whether the schema, or that of its elements, shows that it reads a string as a string. */
export function isPlainString(schema: Schema): boolean {
  if (hasTransformation(schema)) return false;
  const inner = innerOf(schema) ?? schema.element ?? schema.item;
  return isSchema(inner) ? isPlainString(inner) : schema.type === "string";
}

/** The Standard JSON Schema of the input at these keys, if the library has one. */
export function jsonSchemaAt(schema: Schema, keys: readonly PropertyKey[]): Record<string, unknown> | undefined {
  type Node = Record<string, unknown> & { properties?: Record<PropertyKey, Node> };
  const { jsonSchema } = schema["~standard"] as { jsonSchema?: { input(options: object): Node } };
  try {
    const root = jsonSchema?.input({ target: "draft-2020-12", libraryOptions: { unrepresentable: "any" } });
    return keys.reduce<Node | undefined>((node, key) => node?.properties?.[key], root);
  } catch {
    return undefined;
  }
}

/** Whether it is a pipe of Valibot that may change the value. */
function hasTransformation({ pipe }: Schema): boolean {
  return Array.isArray(pipe) && pipe.some(({ kind }) => kind === "transformation");
}

function innerOf(schema: Schema): Schema | undefined {
  const inner = schema.wrapped ?? schema.def?.innerType;
  return isSchema(inner) ? inner : undefined;
}

function isSchema(value: unknown): value is Schema {
  return Boolean((value as Schema | undefined)?.["~standard"]);
}
