// Looks for nulls in decoded JSON, and copies it without some of them.

export type Path = readonly string[];

/** Tells a null from the same letters in a text, unless that text looks like JSON. */
const NULL_IN_JSON = /null\s*(?:[,\]}]|$)/;

/** A text counts if it may be JSON with a null, since a step of the schema may parse it. */
export function isOrSpellsNull(value: unknown): boolean {
  return value === null || (typeof value === "string" && NULL_IN_JSON.test(value));
}

/** Whether the value, or a member at any depth, passes the test. */
export function holds(value: unknown, test: (member: unknown) => boolean): boolean {
  const reached = new Set([value]);
  for (const one of reached) {
    if (test(one)) return true;
    if (typeof one === "object" && one !== null)
      for (const member of Object.values(membersOf(one))) reached.add(member);
  }
  return false;
}

/** The members of an object or an array, or of the set or map that a step of a schema has made. */
export function membersOf(value: object): Record<string, unknown> {
  if (value instanceof Map) return Object.fromEntries([...value].map(([key, member]) => [String(key), member]));
  return Object(value instanceof Set ? [...value] : value);
}

/** Whether the path leads to a null in a field. It does not if a function of the application has moved or made that null. */
export function isRemovable(data: unknown, path: Path): boolean {
  let parent: unknown;
  let value = data;
  for (const key of path) {
    if (!isContainer(value)) return false;
    parent = value;
    value = value[key];
  }
  return value === null && isPlainObject(parent);
}

/** The data without the nulls at those paths that are removable. Only the objects on the way are copied, and added to `copies`. */
export function withoutNulls(data: unknown, paths: Path[], copies = new Set<unknown>()): unknown {
  const remove = (container: Record<string, unknown>, path: Path, depth: number): object => {
    const key = path[depth] as string;
    const isParent = depth === path.length - 1;
    if (isParent && !copies.has(container)) {
      // An object from which a key was deleted is slower to read.
      const { [key]: _, ...others } = container;
      copies.add(others);
      return others;
    }
    const copy = copies.has(container) ? container : shallowCopyOf(container);
    copies.add(copy);
    if (isParent) delete copy[key];
    else copy[key] = remove(Object(container[key]), path, depth + 1);
    return copy;
  };
  return paths.reduce((rest, path) => (isRemovable(rest, path) ? remove(Object(rest), path, 0) : rest), data);
}

/** A function of the application may change its input, so it gets a copy of all arrays and plain objects. */
export function copyOf(value: unknown, copies = new Map<unknown, object>()): unknown {
  if (!isContainer(value)) return value;
  const known = copies.get(value);
  if (known) return known;
  const copy = shallowCopyOf(value);
  copies.set(value, copy);
  for (const key of Object.keys(copy)) copy[key] = copyOf(copy[key], copies);
  return copy;
}

function shallowCopyOf(container: Record<string, unknown>): Record<string, unknown> {
  return Object(Array.isArray(container) ? [...container] : { ...container });
}

function isContainer(value: unknown): value is Record<string, unknown> {
  return Array.isArray(value) || isPlainObject(value);
}

function isPlainObject(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null;
}
