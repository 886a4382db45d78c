// One run of a worker: keeps a stream open, runs handlers and settles their results.

import { randomBytes } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { Attempts, type Cluster, hasWorked } from "./cluster.js";
import { ACK, AGAIN, EXTEND, RELEASE, Session, type Verdict, verdictOf } from "./consume.js";
import { UnavailableError } from "./errors.js";
import { eventOf } from "./events.js";
import { Failure, failureOf } from "./failure.js";
import { RequestContext, withOnly } from "./request-context.js";
import { withProcessSpan } from "./spans.js";
import { encode, type Node } from "./transport/node.js";
import * as v1 from "./v1/index.js";
import { now, onAbort, within } from "./waiting.js";
import { type DeliveredWork, delivered, type Handler, Park, RetryAfter, type Summary, type Work } from "./work.js";

/** Three heartbeats of a node. */
const SILENCE_MAX_MS = 30_000;
const CONFIRM_TIMEOUT_MS = 5000;
/** Longer timers overflow. */
const CHECK_INTERVAL_MAX_MS = 3_600_000;
/** With more unanswered verdicts the worker takes no new events, so that it does not swamp a slow cluster. */
const SETTLING_MAX = 4096;
const REMEMBERED_MAX = 1024;

export interface Plan {
  opening: v1.ConsumeOpen;
  concurrency: number;
  graceMs: number;
  passContext: boolean;
  onError: (error: unknown, work?: Work) => void;
  onStart: (started: v1.ConsumeStarted) => void;
}

interface Delivery {
  /** Names the event, whichever delivery has brought it. */
  key: string;
  session: Session;
  tag: v1.DeliveryTag;
  /** When its acknowledgement timeout began. */
  since: number;
}

type About = "success" | "failure" | "parking" | "giving back" | "time";

export class Run {
  private session: Session | undefined;
  private attempts: Attempts | undefined;
  private readonly workerId = randomBytes(16);
  private isStopping = false;
  private ended: { error: unknown } | undefined;
  /** The latest delivery of each event whose handler runs, and what tells that handler to give up. */
  private readonly inProgress = new Map<string, { delivery: Delivery; abandon: AbortController }>();
  /** Handled with success and not known to be acknowledged, the oldest first. */
  private readonly done = new Set<string>();
  private settling = 0;
  private readonly ending = new AbortController();
  private changed = () => {};

  constructor(
    private readonly cluster: Cluster,
    private readonly plan: Plan,
    private readonly handler: Handler<DeliveredWork>,
    private readonly summary: Summary,
  ) {}

  async work(): Promise<void> {
    const remove = onAbort(this.cluster.closed, () => this.changed());
    const consuming = this.consume().catch((error: unknown) => {
      this.ended = { error };
      this.changed();
    });
    await this.until(() => this.isStopping || this.ended !== undefined);
    const ended = this.cluster.closed.aborted ? { error: this.cluster.closed.reason } : this.ended;
    await this.finish();
    remove();
    // The end of the stream returns whatever is not settled: in an ordered group, when it times out.
    this.ending.abort();
    await consuming;
    if (ended) throw ended.error;
  }

  stop(): void {
    if (!this.isStopping && this.session) {
      this.settling++;
      this.session.leave((result) => this.count("", "time", result));
    }
    this.isStopping = true;
    this.changed();
  }

  private async finish(): Promise<void> {
    this.stop();
    await this.until(() => this.inProgress.size === 0, this.plan.graceMs);
    for (const [key, { delivery, abandon }] of this.inProgress) {
      abandon.abort();
      // In an ordered group, the next event of the value must wait until the handler has ended.
      if (delivery.session.group.definition?.orderedBy) continue;
      this.inProgress.delete(key);
      this.giveBack(delivery);
    }
    await this.until(() => this.settling === 0 && this.inProgress.size === 0, CONFIRM_TIMEOUT_MS);
  }

  private async until(holds: () => boolean, timeoutMs?: number): Promise<void> {
    const reached = new Promise<void>((resolve) => {
      this.changed = () => (holds() || this.cluster.closed.aborted) && resolve();
    });
    this.changed();
    await within(reached, timeoutMs);
  }

  private async consume(): Promise<never> {
    const newAttempts = () => new Attempts(this.cluster, { signal: this.ending.signal });
    for (;;) {
      const node = this.cluster.topology.preferred;
      try {
        await this.serve(node, (this.attempts ?? newAttempts()).nextDeadline());
      } catch (thrown) {
        if (thrown instanceof UnavailableError && this.session) {
          this.report(thrown);
          this.attempts = undefined;
          continue;
        }
        const failure = failureOf(thrown);
        // A lease is lost with its leader, and the next leader has another.
        const isLost = failure.error.reason === "LEASE_LOST";
        this.attempts ??= newAttempts();
        await this.attempts.failed(node, isLost ? new Failure("lost", failure.error) : failure);
      }
    }
  }

  /** Receives from one node until that fails. */
  private async serve(node: Node, deadline: number): Promise<never> {
    const credit = this.wanted();
    // If the group is gone after a start, somebody has deleted it, and it must stay so.
    const definition = this.session ? undefined : this.plan.opening.create;
    const value = { ...this.plan.opening, credit, create: definition, workerId: this.workerId };
    const opening = encode(v1.ConsumeRequestSchema, { item: { case: "open", value } });
    const stream = await node.stream(v1.Groups.method.consume, opening, { deadline, signal: this.ending.signal });
    let startedAt: number | undefined;
    let extending: NodeJS.Timeout | undefined;
    try {
      const { item: first } = await stream.receive(deadline - now());
      if (first.case !== "started" || !first.value.group) throw Failure.broken("the node has named no group");
      node.succeeded();
      this.plan.onStart(first.value);
      startedAt = now();
      const session = new Session(stream, first.value.group, credit);
      this.session = session;
      const quarterMs = Math.min(Number(session.group.definition?.ackTimeoutMs) / 4, CHECK_INTERVAL_MAX_MS);
      extending = setInterval(() => this.extend(session, quarterMs), quarterMs);
      for (;;) {
        this.askForMore();
        const { item } = await stream.receive(SILENCE_MAX_MS);
        this.attempts = undefined;
        if (item.case === "settled") session.answer(item.value.requestId, item.value.results);
        if (item.case === "deliveries") for (const delivery of item.value.deliveries) this.take(session, delivery);
      }
    } finally {
      if (hasWorked(startedAt)) this.attempts = undefined;
      clearInterval(extending);
      this.session?.end();
      stream.close();
    }
  }

  /** As many events as there are idle handlers, so that none waits here while another worker is idle. */
  private wanted(): number {
    return this.isStopping || this.settling >= SETTLING_MAX ? 0 : this.plan.concurrency - this.inProgress.size;
  }

  private askForMore(): void {
    if (this.session && this.wanted() > this.session.credit)
      this.session.addCredit(this.wanted() - this.session.credit);
  }

  private take(session: Session, { event: message, deliveryTag, attempt, isCarriedOver }: v1.Delivery): void {
    if (!isCarriedOver) session.credit--;
    const event = eventOf(message ?? create(v1.EventSchema));
    const key = `${session.group.incarnation} ${session.group.epoch} ${event.position}`;
    const delivery = { key, session, tag: create(v1.DeliveryTagSchema, { deliveryTag, attempt }), since: now() };
    const running = this.inProgress.get(key);
    if (this.done.has(key)) {
      this.settle(delivery, "success", ACK);
    } else if (running) {
      // The handler of an earlier delivery still runs, and its result settles this one.
      running.delivery = delivery;
    } else if (isCarriedOver) {
      // It was lost with the stream, or its failure was. It comes again, with its data.
      this.settle(delivery, "time", AGAIN);
    } else if (this.isStopping) {
      this.giveBack(delivery);
    } else {
      const abandon = new AbortController();
      this.inProgress.set(key, { delivery, abandon });
      void this.handle(key, delivered(this.plan.opening, { event, attempt, signal: abandon.signal }));
    }
  }

  private async handle(key: string, work: DeliveredWork): Promise<void> {
    const { handler } = this;
    let failed: { error: unknown } | undefined;
    try {
      const context = this.plan.passContext ? RequestContext.causedBy(work.boundary, work.event) : undefined;
      await withProcessSpan(work.event, () => withOnly(context, () => handler(work)));
    } catch (error) {
      failed = { error };
    }
    const delivery = this.inProgress.get(key)?.delivery;
    if (!delivery) return;
    this.inProgress.delete(key);
    if (work.signal.aborted) {
      this.giveBack(delivery);
    } else if (failed) {
      const { error } = failed;
      if (!(error instanceof Park || error instanceof RetryAfter)) this.report(error, work);
      this.settle(delivery, error instanceof Park ? "parking" : "failure", verdictOf(error));
    } else {
      const [oldest = key] = this.done.add(key);
      if (this.done.size > REMEMBERED_MAX) this.done.delete(oldest);
      this.settle(delivery, "success", ACK);
    }
    this.askForMore();
    this.changed();
  }

  /** An error of `onError` itself is uncaught, like that of any listener, and leaves this worker as it is. */
  private report(error: unknown, work?: Work): void {
    queueMicrotask(() => this.plan.onError(error, work));
  }

  /** An event is extended when at most half of its time has passed. */
  private extend(session: Session, quarterMs: number): void {
    for (const { delivery } of this.inProgress.values()) {
      if (delivery.session !== session || now() < delivery.since + quarterMs) continue;
      delivery.since = now();
      this.settle(delivery, "time", EXTEND);
    }
  }

  private giveBack(delivery: Delivery): void {
    this.settle(delivery, "giving back", RELEASE);
  }

  private settle({ key, session, tag }: Delivery, about: About, verdict: Verdict): void {
    this.settling++;
    session.settle(tag, verdict, (result) => this.count(key, about, result));
  }

  private count(key: string, about: About, result: v1.SettleResult): void {
    this.settling--;
    this.changed();
    if (about === "time") return;
    if (about === "giving back") {
      this.summary.givenBack++;
    } else if (result !== v1.SettleResult.DONE && result !== v1.SettleResult.PARKED) {
      this.summary.unconfirmed++;
    } else {
      this.done.delete(key);
      if (about === "parking" || result === v1.SettleResult.PARKED) this.summary.parked++;
      else this.summary[about === "success" ? "acked" : "failed"]++;
    }
  }
}
