// Declares event types to a boundary, and compares models with the stored events.

import type { Client } from "./client.js";
import { Model } from "./model.js";
import type { CallOptions } from "./options.js";
import { type QueryLike, queryMessage } from "./query.js";
import { Selection } from "./selection.js";
import type { Events, Schemas } from "./typed.js";
import * as v1 from "./v1/index.js";

/** For `Client.declare`. */
export interface DeclareOptions extends CallOptions {
  /** The attributes that the events may have. */
  attributes?: readonly string[];
}

export async function declareEvents<S extends Schemas>(
  client: Client,
  boundary: string,
  events: Events<S>,
  { attributes = [], ...options }: DeclareOptions,
): Promise<v1.DeclaredSchema[]> {
  const { codecs } = events.select().latest();
  const schemas = [...new Set(codecs)].map((codec) => {
    const message = codec.schemaMessage([attributes].flat().sort());
    if (message) return message;
    throw new TypeError(
      `the validator of ${codec.type} gives no Standard JSON Schema: use Zod 4.2 or later, or Valibot's toStandardJsonSchema()`,
    );
  });
  const send = (dryRun: boolean) =>
    client.call(v1.EventTypes.method.declareSchemas, { boundary, schemas, dryRun }, options);
  let response = await send(true);
  if (response.schemas.some(({ isNew }) => isNew)) response = await send(false);
  for (const warning of response.warnings) console.warn(`tidemark: ${warning}`);
  return response.schemas;
}

export async function checkModels(
  client: Client,
  boundary: string,
  models: readonly (Model<unknown> | QueryLike)[],
  options: CallOptions,
): Promise<v1.QueryFinding[]> {
  const findings = new Map<string, v1.QueryFinding>();
  for (const given of models) {
    const one = given instanceof Selection ? given.latest() : given;
    const { query, codecs } = one instanceof Model ? one : { query: one, codecs: [] };
    const schemas = [...new Set(codecs)].flatMap((codec) => codec.schemaMessage([]) ?? []);
    const request = { boundary, query: queryMessage(query), schemas };
    let response: v1.CheckQueryResponse | undefined;
    while (!response?.complete) response = await client.call(v1.EventTypes.method.checkQuery, request, options);
    for (const finding of response.findings) findings.set(finding.message, finding);
  }
  return [...findings.values()];
}
