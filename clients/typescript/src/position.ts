// Positions, and how they are written as texts and in messages.

import type * as v1 from "./v1/index.js";

/** The place of an event in its boundary. Compare positions and hand them back, but do not calculate with them. */
export class Position {
  constructor(
    readonly commit: bigint,
    readonly prepare: bigint,
  ) {}

  /** Reads what `toString()` and the command line write: `13/42`, or `none`. */
  static parse(text: string): Position {
    if (text.trim().toLowerCase() === "none") return NOTHING;
    const [, commit, prepare] = /^(-?\d{1,19})\/(-?\d{1,19})$/.exec(text.trim()) ?? [];
    if (!commit || !prepare) throw new TypeError(`"${text}" is not a position: write it like 13/42, or none`);
    return new Position(BigInt(commit), BigInt(prepare));
  }

  /** Negative if this position comes before the other one, 0 if they are equal, else positive. */
  compare(other: Position): number {
    return Math.sign(Number(this.commit - other.commit || this.prepare - other.prepare));
  }

  /** Whether both are the same place; `===` would compare the objects. */
  equals(other: Position): boolean {
    return this.compare(other) === 0;
  }

  /** `13/42`, or `none`. */
  toString(): string {
    return this.equals(NOTHING) ? "none" : `${this.commit}/${this.prepare}`;
  }

  /** The same text, for `JSON.stringify`. */
  toJSON(): string {
    return this.toString();
  }

  /** @internal */
  [Symbol.for("nodejs.util.inspect.custom")](): string {
    return this.toString();
  }

  /** @internal `a < b` would compare the texts, and find 10/1 before 9/1. */
  [Symbol.toPrimitive](hint: string): string {
    if (hint === "number") throw new TypeError("positions have no < and >: use compare()");
    return this.toString();
  }
}

/** Before all events. */
export const START = new Position(0n, 0n);

/** What to observe if a query has matched nothing. */
export const NOTHING = new Position(-1n, -1n);

export function positionOf(message: v1.Position | undefined): Position {
  return message ? new Position(message.commitPosition, message.preparePosition) : NOTHING;
}

export function positionMessage(position: Position | undefined): v1.Position | undefined {
  if (position === undefined) return undefined;
  if (!(position instanceof Position)) {
    throw new TypeError(`${String(position)} is not a Position: Position.parse() reads one from a string`);
  }
  return { $typeName: "tidemark.v1.Position", commitPosition: position.commit, preparePosition: position.prepare };
}
