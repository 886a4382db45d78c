// Calls any unary method of the API.

import {
  create,
  type DescMessage,
  type DescMethodUnary,
  type MessageInitShape,
  type MessageShape,
} from "@bufbuild/protobuf";
import { Attempts, type Cluster } from "./cluster.js";
import { ApiError } from "./errors.js";
import type { CallOptions } from "./options.js";

/** What is missing after an attempt without an answer has been removed by that attempt. */
const MISSING_AFTER: Record<string, ApiError["reason"]> = {
  CancelScheduled: "NOT_FOUND",
  DeleteBoundary: "BOUNDARY_UNKNOWN",
  DeleteGroup: "NOT_FOUND",
  DeleteRole: "NOT_FOUND",
  DeleteUser: "NOT_FOUND",
  DropIndex: "NOT_FOUND",
  RevokeToken: "NOT_FOUND",
};

export async function call<I extends DescMessage, O extends DescMessage>(
  cluster: Cluster,
  method: DescMethodUnary<I, O>,
  request: MessageInitShape<I>,
  options: CallOptions,
): Promise<MessageShape<O>> {
  if (method?.methodKind !== "unary")
    throw new TypeError("call() takes a unary method, like v1.Groups.method.listGroups");
  if (method.name === "SaveEvents") throw new TypeError("a retry of SaveEvents could write twice: use save()");
  const attempts = new Attempts(cluster, options);
  attempts.isLong = method.name === "Erase";
  try {
    return await attempts.unary(method, request);
  } catch (error) {
    const isRemoved = attempts.mayBeWritten && error instanceof ApiError && error.reason === MISSING_AFTER[method.name];
    if (isRemoved) return create(method.output);
    throw error;
  }
}
