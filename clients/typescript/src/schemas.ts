// Declares event types to a boundary, and compares models with the stored events.

import { isDeepStrictEqual } from "node:util";
import { create } from "@bufbuild/protobuf";
import type { Client } from "./client.js";
import type { Codec } from "./codec.js";
import { ApiError } from "./errors.js";
import { Model } from "./model.js";
import type { CallOptions } from "./options.js";
import { confirmation, type QueryLike, queryMessage } from "./query.js";
import { Selection } from "./selection.js";
import { unpinned } from "./stored-forms.js";
import type { Events, Schemas } from "./typed.js";
import { undecodable } from "./undecodable.js";
import * as v1 from "./v1/index.js";

/** For `Client.declare`. */
export interface DeclareOptions extends CallOptions {
  /** The attributes that the events may have. */
  attributes?: readonly string[];
  /** Accepts that consumer groups miss a renamed type or field. Otherwise a strict boundary refuses the rename. */
  confirm?: boolean;
}

export async function declareEvents<S extends Schemas>(
  client: Client,
  boundary: string,
  events: Events<S>,
  { attributes = [], confirm = false, ...options }: DeclareOptions,
): Promise<v1.DeclaredSchema[]> {
  const { codecs } = events.select().latest();
  const derive = (admitsNull: boolean) =>
    [...new Set(codecs)].map((codec) => {
      const message = codec.schemaMessage([attributes].flat().sort(), admitsNull);
      if (message) return message;
      throw new TypeError(
        `the validator of ${codec.type} gives no Standard JSON Schema: use Zod 4.2 or later, or Valibot's toStandardJsonSchema()`,
      );
    });
  const schemas = derive(true);
  const send = (dryRun: boolean, sent = schemas) =>
    client.call(v1.EventTypes.method.declareSchemas, { boundary, schemas: sent, dryRun, confirm }, options);
  let response = await send(true);
  const hasNew = () => response.schemas.some(({ isNew }) => isNew);
  const earlier = hasNew() ? derive(false) : schemas;
  if (!isDeepStrictEqual(earlier, schemas)) {
    // A new schema would be binding, so an upgrade of the client alone keeps the one that an earlier release has derived.
    const known = (await send(true, earlier)).schemas;
    for (const [at, one] of earlier.entries()) {
      const isAccepted = known[at]?.isNew === false && !known[at].retired;
      if (isAccepted && response.schemas[at]?.isNew) schemas[at] = one;
    }
    response = await send(true);
  }
  try {
    if (hasNew()) response = await send(false);
  } catch (error) {
    if (!(error instanceof ApiError && error.reason === "PERMISSION_DENIED")) throw error;
    for (const [at, one] of earlier.entries())
      if (response.schemas[at]?.isNew) schemas[at] = { ...one, schema: unpinned(JSON.parse(one.schema)) };
    response = await send(true);
    if (hasNew()) throw error;
    const message = `the schemas of ${boundary} do not check the stored form of values yet: declare them once with MANAGE`;
    response.warnings.push(message);
    response.codedWarnings.push(create(v1.WarningSchema, { code: v1.WarningCode.SCHEMAS_NOT_DECLARED, message }));
  }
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
  const allCodecs = new Set<Codec>();
  for (const given of models) {
    const one = given instanceof Selection ? given.latest() : given;
    const { query, codecs } = one instanceof Model ? one : { query: one, codecs: [] };
    await confirmation([query]);
    const schemas = [...new Set(codecs)].flatMap((codec) => codec.schemaMessage([]) ?? []);
    const request = { boundary, query: queryMessage(query), schemas };
    let response: v1.CheckQueryResponse | undefined;
    while (!response?.complete)
      response = await client.call(
        v1.EventTypes.method.checkQuery,
        { ...request, untilPosition: response?.untilPosition },
        options,
      );
    for (const finding of response.findings) findings.set(finding.message, finding);
    for (const codec of codecs) allCodecs.add(codec);
  }
  const all = [...findings.values()];
  for (const codec of allCodecs) all.push(...(await undecodable(client, boundary, codec, options)));
  return all;
}
