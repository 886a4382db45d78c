// Erases fields of stored events.

import { call } from "./call.js";
import type { Cluster } from "./cluster.js";
import type { CallOptions } from "./options.js";
import { confirmation, type QueryLike, queryMessage } from "./query.js";
import { erasedNames, unstoredEntries } from "./stored-names.js";
import * as v1 from "./v1/index.js";

const TIMEOUT_MS = 3_600_000;

/**
 * Names are those of query texts, `NAME^=PREFIX`, `@id`, `@metadata` or `@data`. With a selection as the query, a field
 * may have its name in the code. The default timeout is an hour.
 */
export interface EraseOptions extends CallOptions {
  /** What is removed. */
  fields?: string | readonly string[];
  /** What stays. */
  allExcept?: string | readonly string[];
  /** What may be removed although conditions or groups use it. */
  release?: string | readonly string[];
  /** For the audit, such as a ticket number. */
  reference?: string;
  /** The `erasure.id` of the dry run. */
  confirm?: string;
}

/** The erasure, and what the call found before it changed anything. */
export interface Erased {
  erasure: v1.Erasure;
  report: v1.ErasureReport;
}

export async function erase(
  cluster: Cluster,
  boundary: string,
  query: QueryLike,
  options: EraseOptions,
): Promise<Erased> {
  const {
    fields = [],
    allExcept = [],
    release = [],
    reference = "",
    confirm,
    timeoutMs = TIMEOUT_MS,
    ...rest
  } = options;
  const unknown = Object.keys(rest).find((name) => name !== "signal");
  if (unknown) throw new TypeError(`erase() has no option ${unknown}`);
  if ("confirm" in options && typeof confirm !== "string")
    throw new TypeError("confirm takes the erasure.id of a dry run: call erase() without it first");
  const request = {
    fields: erasedNames(query, fields),
    allExcept: erasedNames(query, allExcept),
    release: erasedNames(query, release),
    boundary,
    query: queryMessage(query),
    reference,
    id: confirm ?? "",
    confirm: confirm !== undefined,
  };
  await confirmation([query]);
  const erased = (await call(cluster, v1.Erasures.method.erase, request, { ...rest, timeoutMs })) as Erased;
  dropExpectedWarnings(erased.report, unstoredEntries(query, fields));
  return erased;
}

/** Leaves out the node's warnings that no event has a name of the code, which is as expected. */
function dropExpectedWarnings(report: v1.ErasureReport, unstored: string[]): void {
  const expected = report.codedWarnings.filter(
    ({ code, subject }) => code === v1.WarningCode.FIELD_NOT_FOUND && unstored.includes(subject),
  );
  report.codedWarnings = report.codedWarnings.filter((warning) => !expected.includes(warning));
  report.warnings = report.warnings.filter((text) => !expected.some(({ message }) => message === text));
}
