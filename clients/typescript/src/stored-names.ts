// Translates the name of a field in the code, for the calls that take names beside a selection.

import { Selection } from "./selection.js";

/** The names under which the selected types store the field `name`. Any other name stays as it is. */
function storedNames(query: unknown, name: string): string[] {
  const codecs = query instanceof Selection ? query.codecs() : [];
  const found = [...new Set(codecs.flatMap((codec) => codec.storedPath(name) ?? []))].sort();
  if (found.every((stored) => stored === name)) return [name];
  for (const stored of [name, ...found]) {
    const other = codecs.map((codec) => codec.pathInCode(stored) ?? name).find((owner) => owner !== name);
    if (other === undefined) continue;
    throw new TypeError(
      `${name} may mean two fields, because ${other} is stored as ${stored}: select one type at a time, or give a ` +
        "built query and the stored name",
    );
  }
  return found;
}

/** The stored name of a field, where only one name can stand. */
export function storedName(query: unknown, name: string, purpose: string): string {
  const [first = name, second] = storedNames(query, name);
  if (second === undefined) return first;
  throw new TypeError(`${purpose} takes one name, but the selected types store ${name} as ${first} and ${second}`);
}

/** For a list of an erasure, whose names may end with `^=PREFIX`. */
export function erasedNames(query: unknown, given: string | readonly string[]): string[] {
  const names = [given].flat();
  return names.flatMap((entry) => {
    const [name = entry] = entry.split("^=");
    const stored = storedNames(query, name).map((one) => one + entry.slice(name.length));
    // Beside its stored name, a name of the code can only mean an attribute.
    return stored.every((one) => names.includes(one)) ? [entry] : stored;
  });
}
