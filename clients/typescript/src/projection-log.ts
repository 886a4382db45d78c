// What a projection asks the cluster and tells it.

import { inspect } from "node:util";
import { create, equals, fromBinary, toBinary } from "@bufbuild/protobuf";
import { type Checkpoint, clusterIn, isSameCluster, type Log, resume } from "./checkpoint.js";
import type { Client } from "./client.js";
import { Attempts } from "./cluster.js";
import { countEvents } from "./count.js";
import { ProjectionError } from "./errors.js";
import type { CallOptions } from "./options.js";
import { type Position, positionMessage, positionOf, START } from "./position.js";
import { type Query, queryMessage } from "./query.js";
import { INCARNATION, type Subscription } from "./subscription.js";
import * as v1 from "./v1/index.js";

const BEST_EFFORT = { timeoutMs: 3000 };
const MESSAGE_MAX = 512;

type Signal = AbortSignal | undefined;
type Report = { rewind?: boolean; hasRecovered?: boolean; failure?: { message: string; position?: v1.Position } };

export class ProjectionLog {
  /** As a checkpoint has it. */
  readonly query: string;
  /** Up to where the selection of a checkpoint is known to have all our events. */
  private covered: { subject: string; position: Position } | undefined;

  constructor(
    private readonly client: Client,
    private readonly boundary: string,
    private readonly name: string,
    private readonly events: Query,
  ) {
    this.query = Buffer.from(toBinary(v1.QuerySchema, queryMessage(events))).toString("base64");
  }

  async describe(signal: Signal): Promise<Log> {
    const { client, boundary } = this;
    const found = (await client.call(v1.Boundaries.method.getBoundary, { name: boundary }, { signal })).boundary;
    const cut = found?.removedTo && positionOf(found.removedTo);
    return { boundary, incarnation: String(found?.incarnation), cluster: client.clusterIdentity ?? "", cut };
  }

  async verify(text: string, log: Log, signal: Signal): Promise<Checkpoint> {
    if (isSameCluster(clusterIn(text), log.cluster)) return resume(this.name, text, log, []);
    const { ancestors } = await this.client.call(v1.EventStore.method.getServerInfo, {}, { signal });
    return resume(this.name, text, log, ancestors);
  }

  /** The read model must have exactly the events that our selection would have given it. */
  async checkSelection(checkpoint: Checkpoint, { cut }: Log, signal: Signal): Promise<void> {
    if (!this.hasChanged(checkpoint)) return;
    const { lacking, surplus } = await this.differences(checkpoint, undefined, true, signal);
    if (lacking || surplus) throw this.changed(checkpoint, lacking, surplus);
    if (!cut) return;
    console.warn(
      `tidemark: the selection of the projection ${this.name} has changed. Both select the same remaining events of ` +
        `${this.boundary}, but those up to ${cut} are removed and could not be compared`,
    );
  }

  /** For a reader it is enough that the active instance, perhaps of another release, has applied our events. */
  async checkCoverage(checkpoint: Checkpoint, signal: Signal): Promise<void> {
    if (!this.hasChanged(checkpoint)) return;
    const { position, query, incarnation, cluster } = checkpoint;
    const subject = [query, incarnation, cluster].join();
    const start = this.covered?.subject === subject ? this.covered.position : undefined;
    if (start && start.compare(position) >= 0) return;
    const { lacking } = await this.differences(checkpoint, start, false, signal);
    if (lacking) throw this.changed(checkpoint, lacking, 0);
    this.covered = { subject, position };
  }

  async latestMatch(signal: Signal): Promise<Position> {
    let latest = START;
    for await (const event of this.client.read(this.boundary, this.events, { count: 1, descending: true, signal }))
      latest = event.position;
    return latest;
  }

  subscribe(after: Position, signal: Signal): Subscription {
    const subscription = this.client.subscribe(this.boundary, { query: this.events, after, name: this.name, signal });
    subscription.request.reportsPosition = true;
    return subscription;
  }

  /** The cluster's copy of the position holds retention back, and shows the lag. */
  async report(checkpoint: Checkpoint | undefined, report: Report, options: CallOptions): Promise<void> {
    // The client may have moved to a restored cluster, where the position means something else.
    const valid =
      checkpoint && isSameCluster(checkpoint.cluster, this.client.clusterIdentity ?? "") ? checkpoint : undefined;
    const position = positionMessage(valid?.position ?? START);
    const request = { boundary: this.boundary, subscriberName: this.name, position, ...report };
    const attempts = new Attempts(this.client.cluster, options);
    await attempts.unary(v1.Subscriptions.method.commitPosition, request, { [INCARNATION]: valid?.incarnation });
  }

  async reportFailure(checkpoint: Checkpoint | undefined, error: unknown, at: Position | undefined, signal: Signal) {
    const message = Buffer.from(shown(error).slice(0, MESSAGE_MAX)).toString();
    const failure = { message, position: positionMessage(at) };
    await this.report(checkpoint, { failure }, { ...BEST_EFFORT, signal }).catch(() => {});
  }

  async reportReset(): Promise<void> {
    await this.report(undefined, { rewind: true }, BEST_EFFORT).catch(() => {});
  }

  private hasChanged({ query = this.query, position }: Checkpoint): boolean {
    return query !== this.query && position.compare(START) > 0;
  }

  /** Up to the checkpoint: the events that only our selection matches, and those that only the stored one does. */
  private async differences(checkpoint: Checkpoint, start: Position | undefined, withSurplus: boolean, signal: Signal) {
    const stored = fromBinary(v1.QuerySchema, Buffer.from(checkpoint.query ?? "", "base64")).criteria;
    const ours = this.events.messages();
    const union = [...stored, ...ours.filter((one) => !stored.some((other) => equals(v1.CriterionSchema, one, other)))];
    const range = { fromPosition: positionMessage(start), untilPosition: positionMessage(checkpoint.position) };
    const count = (criteria: v1.Criterion[]) =>
      countEvents(
        this.client,
        { boundary: this.boundary, query: create(v1.QuerySchema, { criteria }), ...range },
        { signal },
      );
    for (let attempt = 1, before = await count(stored); ; attempt++) {
      const [inOurs, inUnion] = [withSurplus ? await count(ours) : undefined, await count(union)];
      const found = { lacking: inUnion - before, surplus: inUnion - (inOurs ?? inUnion) };
      if (!(found.lacking || found.surplus) || attempt === 3) return found;
      // Events that expire or are removed between the counts would look like a difference.
      const again = await count(stored);
      if (again === before) return found;
      before = again;
    }
  }

  private changed({ position }: Checkpoint, lacking: number, surplus: number): ProjectionError {
    return new ProjectionError(
      `the projection ${this.name} was built with another selection: up to ${position} it lacks ${lacking} events that ` +
        `are selected now, and has ${surplus} that no longer are. Reset the projection, or call acceptSelection() to ` +
        "go on as it is",
    );
  }
}

export function shown(error: unknown): string {
  return error instanceof Error ? `${error.name}: ${error.message}` : inspect(error);
}
