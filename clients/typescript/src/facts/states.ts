// The cached states of a client's models, in two generations: what is not stored again is gone after two turns.

const GENERATION_BYTES = 32 << 20;
/** A state may hold data that has been erased since, so it does not stay for long. */
const GENERATION_MS = 300_000;

export class States {
  /** By state: the end of the read that other commands wait for. */
  readonly longReads = new Map<string, Promise<unknown>>();
  /** By model: when its silent store is asked again. */
  readonly pausedUntil = new Map<string, number>();
  private young = new Map<string, string>();
  private old = new Map<string, string>();
  private youngBytes = 0;
  private timer: NodeJS.Timeout | undefined;

  get(name: string): string | undefined {
    return this.young.get(name) ?? this.old.get(name);
  }

  put(name: string, record: string): void {
    const before = this.young.get(name);
    if (before !== undefined) this.youngBytes -= name.length + before.length;
    if (this.youngBytes + record.length > GENERATION_BYTES) this.turn();
    this.young.set(name, record);
    this.youngBytes += name.length + record.length;
    this.old.delete(name);
    this.timer ??= setInterval(() => this.turn(), GENERATION_MS).unref();
  }

  private turn(): void {
    [this.old, this.young, this.youngBytes] = [this.young, new Map(), 0];
    if (this.old.size > 0) return;
    clearInterval(this.timer);
    this.timer = undefined;
  }
}
