// Waits that a signal or a time can end. All times are milliseconds of `now`.

const listeners = new WeakMap<AbortSignal, Set<() => void>>();

export function now(): number {
  return performance.now();
}

/** Returns what removes the listener. All share a real one, because Node.js warns of more than ten on a signal. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal === undefined) return () => {};
  const all = listeners.get(signal) ?? new Set();
  if (!listeners.has(signal)) {
    listeners.set(signal, all);
    signal.addEventListener("abort", () => {
      for (const each of all) each();
    });
  }
  all.add(listener);
  if (signal.aborted) queueMicrotask(() => all.has(listener) && listener());
  return () => all.delete(listener);
}

/** Ends early, and without an error, if one of the signals aborts. */
export function sleep(ms: number, ...signals: (AbortSignal | undefined)[]): Promise<void> {
  return pause(ms, signals, true);
}

/** As `sleep`, but it does not keep the process alive. */
export function doze(ms: number, ...signals: AbortSignal[]): Promise<void> {
  return pause(ms, signals, false);
}

function pause(ms: number, signals: (AbortSignal | undefined)[], keepsAlive: boolean): Promise<void> {
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer);
      for (const remove of removers) remove();
      resolve();
    };
    const timer = setTimeout(end, Math.max(ms, 0));
    const removers = signals.map((signal) => onAbort(signal, end));
    if (!keepsAlive) timer.unref();
  });
}

/** Waits for `work`, which goes on if the wait ends first. Gives `undefined` after `ms`, and throws after an abort. */
export function within<T>(work: Promise<T>, ms: number | undefined, signal?: AbortSignal): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined;
  let remove = () => {};
  return new Promise<T | undefined>((resolve, reject) => {
    if (ms !== undefined) timer = setTimeout(() => resolve(undefined), Math.max(ms, 0));
    remove = onAbort(signal, () => reject(signal?.reason));
    work.then(resolve, reject);
  }).finally(() => {
    clearTimeout(timer);
    remove();
  });
}

/** Waits until Node.js has written what was queued on its connections, and closed those that were dropped. */
export function flushed(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

export function backoff(failures: number, firstMs: number, longestMs: number): number {
  return Math.min(firstMs * 2 ** (failures - 1), longestMs);
}
