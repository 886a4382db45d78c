// Lets the decisions of one client that conflict take turns. That only saves work: their conditions keep them right.

import { now, onAbort, within } from "./waiting.js";

/** So a slow function, or one that itself decides, delays the others and never blocks them. */
const TURN_MAX_MS = 1000;

export interface Turn {
  readonly isOver: boolean;
  /** It may be called twice. */
  end(): void;
}

/** It exists while a decision has the turn. */
interface Queue {
  keys: string[];
  waiting: Set<(turn: Turn | undefined) => void>;
}

export class Turns {
  private readonly queues = new Map<string, Queue>();

  constructor(private readonly closed: AbortSignal) {}

  get isEmpty(): boolean {
    return this.queues.size === 0;
  }

  /** Waits in the queue of the first key that has one. Gives nothing if none has, or at the deadline. */
  async join(keys: string[], deadline: number, signal?: AbortSignal): Promise<Turn | undefined> {
    const queue = keys.map((key) => this.queues.get(key)).find((found) => found !== undefined);
    if (!queue) return undefined;
    const { promise: admitted, resolve: admit } = Promise.withResolvers<Turn | undefined>();
    queue.waiting.add(admit);
    const removeListener = onAbort(this.closed, () => admit(undefined));
    let turn: Turn | undefined;
    try {
      turn = await within(admitted, deadline - now(), signal);
      return turn;
    } finally {
      removeListener();
      // It may have been given the turn just as it gave up.
      if (!queue.waiting.delete(admit) && !turn) void admitted.then((unused) => unused?.end());
    }
  }

  /** As `join`, but it opens a queue for all keys if none has one. */
  async joinOrOpen(keys: string[], deadline: number, signal?: AbortSignal): Promise<Turn | undefined> {
    if (keys.some((key) => this.queues.has(key))) return this.join(keys, deadline, signal);
    const queue: Queue = { keys, waiting: new Set() };
    for (const key of keys) this.queues.set(key, queue);
    return this.begin(queue);
  }

  private begin(queue: Queue): Turn {
    const turn = {
      isOver: false,
      end: () => {
        if (turn.isOver) return;
        turn.isOver = true;
        clearTimeout(timer);
        this.pass(queue);
      },
    };
    const timer = setTimeout(turn.end, TURN_MAX_MS).unref();
    return turn;
  }

  private pass(queue: Queue): void {
    const [next] = queue.waiting;
    if (next && !this.closed.aborted) {
      queue.waiting.delete(next);
      next(this.begin(queue));
    } else {
      for (const key of queue.keys) this.queues.delete(key);
    }
  }
}
