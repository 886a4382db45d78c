// Refuses an oversized save in the client, before it delays or ends the stream that other saves share.

import { create } from "@bufbuild/protobuf";
import { status } from "@grpc/grpc-js";
import { ApiError } from "./errors.js";
import { Failure, failureOf } from "./failure.js";
import { type Attempt, encode, type Node } from "./transport/node.js";
import * as v1 from "./v1/index.js";

/** Up to this size a node's refusal costs no more than asking for its limits. */
export const UNCHECKED_BYTES_MAX = 16 << 10;

/** Asks again before it refuses: the node may have been started with other limits. */
export async function checkLimits(
  node: Node,
  save: v1.SaveEventsRequest,
  bytes: number,
  attempt: Attempt,
): Promise<void> {
  if (node.limits && !exceeded(save, bytes, node.limits)) return;
  try {
    node.limits = (await node.unary(v1.EventStore.method.getServerInfo, new Uint8Array(), attempt)).limits;
  } catch (thrown) {
    const failure = failureOf(thrown);
    if (failure.outcome === "refused") return;
    throw failure.beforeSending();
  }
  const value = node.limits && exceeded(save, bytes, node.limits);
  if (!value) return;
  const error = create(v1.ErrorSchema, {
    code: status.INVALID_ARGUMENT,
    message: `${value.limit} is ${value.maximum}, but the request has ${value.actual}`,
    reason: v1.Reason.LIMIT_EXCEEDED,
    detail: { case: "limitExceeded", value },
  });
  throw new Failure("refused", new ApiError(error));
}

/** Never refuses what the node takes. A limit of 0 is one that the node did not tell. */
function exceeded(save: v1.SaveEventsRequest, bytes: number, limits: v1.Limits): v1.LimitExceeded | undefined {
  const sum = (numbers: number[]) => numbers.reduce((one, other) => one + other, 0);
  const eventBytes = save.events.map(
    ({ data, metadata, attributes }) =>
      data.length + metadata.length + (attributes.length && encode(v1.EventToSaveSchema, { attributes }).length),
  );
  const observations = [...save.consistency, ...save.events.flatMap((event) => event.fireIf)];
  const criteria = observations.flatMap((observation) => observation.query?.criteria ?? []);
  // A node merges equal observations, so only the events count for certain, unless it would not read the message.
  const isUnread = bytes > limits.maxSaveBytes + limits.maxEventBytes;
  const sizes: [string, bigint, number][] = [
    ["max_events_per_save", limits.maxEventsPerSave, save.events.length],
    ["max_event_bytes", limits.maxEventBytes, eventBytes.reduce((one, other) => Math.max(one, other), 0)],
    ["max_observations", limits.maxObservations, observations.length],
    ["max_criteria", limits.maxCriteria, criteria.length],
    ["max_tags", limits.maxTags, sum(criteria.map((criterion) => criterion.tags.length))],
    ["max_save_bytes", limits.maxSaveBytes, isUnread ? bytes : sum(eventBytes)],
  ];
  for (const [limit, maximum, actual] of sizes) {
    if (maximum > 0 && actual > maximum) {
      return create(v1.LimitExceededSchema, { limit, maximum, actual: BigInt(actual), kind: v1.LimitKind.SIZE });
    }
  }
  return undefined;
}
