// A result comes at once from a synchronous schema, and as a promise from an asynchronous one.

export type Eventually<T> = T | Promise<T>;

export function andThen<T, U>(value: Eventually<T>, next: (value: T) => Eventually<U>): Eventually<U> {
  return value instanceof Promise ? value.then(next) : next(value);
}

/** The elements of all lists, in their order. */
export function joined<T>(lists: Eventually<T[]>[]): Eventually<T[]> {
  if (lists.some((list) => list instanceof Promise)) return Promise.all(lists).then(joined);
  return lists.length === 1 ? (lists[0] as T[]) : (lists as T[][]).flat();
}
