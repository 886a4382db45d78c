// Which cluster a client talks to. `docs/adr/029-cluster-identity.md` has the rules.

import { create } from "@bufbuild/protobuf";
import { status } from "@grpc/grpc-js";
import { ApiError } from "./errors.js";
import { Failure } from "./failure.js";
import * as v1 from "./v1/index.js";

/** One cluster. Its text is empty at first and grows; a move to another cluster makes another pin. */
export interface Pin {
  text: string;
}

interface Report {
  clusterIdentity: string;
}

export class Identity {
  pin: Pin;
  readonly isStrict: boolean;

  constructor(given: string | undefined) {
    this.isStrict = given !== undefined;
    this.pin = {
      text: String(given ?? "")
        .trim()
        .toLowerCase(),
    };
    if (this.isStrict && !/^[0-9a-f]{32}(-[0-9a-f]{16})?$/.test(this.pin.text)) {
      const form = "32 hexadecimal digits, and perhaps - and 16 more";
      throw new TypeError(`clusterIdentity is "${given}", but must be ${form}`);
    }
  }

  /** Gives a node's answer if it is of the pinned cluster, and else throws a `Failure`. */
  async verify<T extends Report>(node: { address: string; isConfigured: boolean }, ask: () => Promise<T>): Promise<T> {
    for (;;) {
      const asked = this.pin.text;
      try {
        const answer = await ask();
        const reported = answer.clusterIdentity;
        if (reported && !reported.startsWith(this.pin.text)) {
          throw new Failure("refused", otherCluster(`${node.address} belongs to`, reported, this.pin.text));
        }
        if (reported && node.isConfigured) this.pin.text = reported;
        return answer;
      } catch (thrown) {
        // A node that lacks the nonce catches up only if the question names it.
        const isStale = thrown instanceof Failure && foreignIdentity(thrown.error) && asked !== this.pin.text;
        if (!isStale) throw thrown;
      }
    }
  }

  move(text: string): void {
    console.warn(
      `tidemark: the configured addresses now lead to the cluster ${text} instead of ${this.pin.text}, and the client goes on there`,
    );
    this.pin = { text };
  }
}

/** Keeps the calls of one save, read or decision at one cluster. */
export class Bond {
  private pin: Pin | undefined;
  private isFixed = false;

  /** The identity of the cluster that the latest call went to. */
  get identity(): string {
    return this.pin?.text ?? "";
  }

  /** From now on, calls go only where the latest one went. */
  fix(): void {
    this.isFixed = true;
  }

  /** Comes right before each call is sent. Its error is final. */
  check(pin: Pin): void {
    if (!this.isFixed || !this.pin) this.pin = pin;
    else if (pin !== this.pin && !pin.text.startsWith(this.pin.text)) {
      throw otherCluster("this cannot go on, because the client now talks to", pin.text, this.pin.text);
    }
  }
}

/** What a node of another cluster has reported. */
export function foreignIdentity({ reason, detail }: ApiError): string | undefined {
  return reason === "OTHER_CLUSTER" && detail.case === "subject" ? detail.value.what : undefined;
}

function otherCluster(beginning: string, found: string, wanted: string): ApiError {
  return new ApiError(
    create(v1.ErrorSchema, {
      code: status.FAILED_PRECONDITION,
      message: `${beginning} the cluster ${found}, not to ${wanted}`,
      reason: v1.Reason.OTHER_CLUSTER,
      detail: { case: "subject", value: { what: found } },
    }),
  );
}
