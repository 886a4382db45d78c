// Why one attempt failed, and what follows from that. `clients/conformance/attempts.json` has the whole table.

import { fromBinary } from "@bufbuild/protobuf";
import { BinaryReader } from "@bufbuild/protobuf/wire";
import { AnySchema, anyUnpack } from "@bufbuild/protobuf/wkt";
import { status } from "@grpc/grpc-js";
import { type ApiError, apiError, localError } from "./errors.js";
import * as v1 from "./v1/index.js";

/** `lost`: the request went out, and no answer came back. */
export type Outcome = "not sent" | "lost" | "refused";

export interface Rule {
  /** `if maybe written`: waiting frees no space, but only another attempt can show what became of an earlier one. */
  again: "no" | "at once" | "after a pause" | "if maybe written";
  /** Which node gets the next attempt. */
  move: "stay" | "stay and refresh" | "follow hint" | "next" | "avoid";
  mayBeWritten?: true;
}

const LOST_CODES = [
  status.CANCELLED,
  status.UNKNOWN,
  status.DEADLINE_EXCEEDED,
  status.RESOURCE_EXHAUSTED,
  status.ABORTED,
  status.INTERNAL,
  status.UNAVAILABLE,
];

/** The field `details` of `google.rpc.Status`. */
const DETAILS = 3;

/** An attempt at one node has given no answer to hand out. It never leaves the client, so it needs no stack. */
export class Failure {
  constructor(
    readonly outcome: Outcome,
    readonly error: ApiError,
  ) {}

  static noAnswer(outcome: Outcome): Failure {
    return new Failure(outcome, localError(status.DEADLINE_EXCEEDED, "the node did not respond in time"));
  }

  static broken(why: string, outcome: Outcome = "lost"): Failure {
    return new Failure(outcome, localError(status.UNAVAILABLE, why));
  }

  /** The streams of the API end only after a message that says so, or with an error. */
  static ended(): Failure {
    return Failure.broken("the node has ended the call without giving a reason");
  }

  /** `details` is an encoded `google.rpc.Status`. */
  static ofStatus(code: status, message: string, details?: Uint8Array): Failure {
    const typed = details && typedDetail(details);
    return Failure.ofError(typed ? apiError(typed) : localError(code, message || status[code]));
  }

  static ofError(error: ApiError): Failure {
    const isLost = error.reason === "REASON_UNSPECIFIED" && LOST_CODES.includes(error.code);
    return new Failure(isLost ? "lost" : "refused", error);
  }

  /** What the failure of a preparing call, such as a login, means for the call that has waited for it. */
  beforeSending(): Failure {
    return this.outcome === "lost" ? new Failure("not sent", this.error) : this;
  }

  rule(): Rule {
    if (this.outcome === "not sent") return { again: "at once", move: "avoid" };
    if (this.outcome === "refused") return ruleOfRefusal(this.error);
    if (this.error.code === status.RESOURCE_EXHAUSTED)
      return { again: "after a pause", move: "stay", mayBeWritten: true };
    return { again: "at once", move: "avoid", mayBeWritten: true };
  }
}

/** For `catch`: throws anything else again. */
export function failureOf(thrown: unknown): Failure {
  if (thrown instanceof Failure) return thrown;
  throw thrown;
}

function ruleOfRefusal({ reason, detail }: ApiError): Rule {
  switch (reason) {
    case "NOT_LEADER":
      return { again: "at once", move: "follow hint" };
    case "STOPPING":
    case "OTHER_CLUSTER":
      return { again: "at once", move: "avoid" };
    case "RECOVERING":
      return { again: "after a pause", move: "avoid" };
    case "NO_QUORUM":
    case "NOT_CAUGHT_UP":
    case "BOUNDARY_NOT_INSTALLED":
      return { again: "after a pause", move: "next" };
    case "BOUNDARY_PROVISIONING":
    case "DEADLINE_EXCEEDED":
      return { again: "after a pause", move: "stay" };
    case "OUTCOME_UNKNOWN": {
      const isStopping = detail.case === "outcomeUnknown" && detail.value.cause === v1.UnknownCause.STOPPING;
      // Otherwise this node answers and forwards. The next one may be the leader that it has lost.
      return { again: "at once", move: isStopping ? "avoid" : "stay and refresh", mayBeWritten: true };
    }
  }
  if (detail.case === "limitExceeded" && detail.value.kind === v1.LimitKind.QUEUE) {
    const { limit } = detail.value;
    if (limit === "min_free_bytes" || limit === "quota.stored_bytes")
      return { again: "if maybe written", move: "stay" };
    return { again: "after a pause", move: limit === "connections" ? "avoid" : "stay" };
  }
  const mayReportItsLevel = detail.case === "memberOutdated" && detail.value.featureLevel === 0;
  return { again: mayReportItsLevel ? "after a pause" : "no", move: "stay" };
}

function typedDetail(encoded: Uint8Array): v1.Error | undefined {
  try {
    const reader = new BinaryReader(encoded);
    while (reader.pos < reader.len) {
      const [field, wireType] = reader.tag();
      if (field !== DETAILS) {
        reader.skip(wireType);
        continue;
      }
      const error = anyUnpack(fromBinary(AnySchema, reader.bytes()), v1.ErrorSchema);
      if (error) return error;
    }
  } catch {
    // The status of a proxy may have anything there. Its code still counts.
  }
  return undefined;
}
