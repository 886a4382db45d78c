// What has been read of one query, and the signs that it is stale (ADR 048).

import type { Event } from "../events.js";
import { NOTHING, Position, positionOf, START } from "../position.js";
import type * as v1 from "../v1/index.js";

/** Which matches were read. */
export class Mark {
  constructor(
    /** Cluster, incarnation and last erasure. Empty: the read cannot be continued. */
    public origin = "",
    public through = START,
    public first = NOTHING,
    public last = NOTHING,
    public expiresMs = Infinity,
    /** Of the last match, because a node that has lost it may assign its position again. 0 in older snapshots. */
    public appendedMs = 0,
  ) {}

  /** The next read begins after it. It gets the last match again, which shows that the node still has that. */
  get after(): Position {
    return this.last.equals(NOTHING) ? this.through : new Position(this.last.commit, this.last.prepare - 1n);
  }

  /** Whether one of the matches has expired or was removed. */
  hasLostEvents({ removedTo, clockMs }: v1.ReadState): boolean {
    const isCut = !this.first.equals(NOTHING) && this.first.compare(positionOf(removedTo)) <= 0;
    return isCut || this.expiresMs <= Number(clockMs);
  }

  /** Goes on with the next read, unless that shows other matches up to here. */
  continuesIn(view: v1.ReadState, [event]: Event[]): boolean {
    // A node has no digest until it has the cluster's nonce.
    const origin = view.clusterDigest === undefined ? "" : `${view.clusterDigest}.${view.incarnation}.${view.erasedId}`;
    if (this.origin === "") {
      this.origin = origin;
      return true;
    }
    const hasLast = event?.position.equals(this.last) && [0, event.appendedAt.getTime()].includes(this.appendedMs);
    if (!hasLast && !this.last.equals(NOTHING)) return false;
    return (
      this.origin === origin && this.through.compare(positionOf(view.headPosition)) <= 0 && !this.hasLostEvents(view)
    );
  }
}

/** The matches of one of the facts, from one attempt to the next. */
export class History {
  mark = new Mark();
  events: Event[] = [];

  clear(): void {
    this.mark = new Mark();
    this.events = [];
  }

  /** In the order of the log. */
  async add(events: Event[]): Promise<void> {
    const { mark } = this;
    if (mark.first.equals(NOTHING)) mark.first = events[0]?.position ?? NOTHING;
    for (const { position, appendedAt, expiresAt } of events) {
      mark.through = mark.last = position;
      mark.appendedMs = appendedAt.getTime();
      if (expiresAt) mark.expiresMs = Math.min(mark.expiresMs, expiresAt.getTime());
    }
    await this.take(events);
  }

  protected async take(events: Event[]): Promise<void> {
    for (const event of events) this.events.push(event);
  }
}
