// Translates the name of a field in the code, for the calls that take names beside a selection.

import { Selection } from "./selection.js";

/** Other names need quotes in an erasure, as in a query. */
const PLAIN = /^[A-Za-z][\w.-]*$/;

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

/**
 * For a list of an erasure, whose names may end with `^=PREFIX`. Each name stays beside its stored ones, because an
 * attribute may have it too.
 */
export function erasedNames(query: unknown, given: string | readonly string[]): string[] {
  const names = [given].flat();
  const added = names.flatMap((entry) => {
    const name = nameIn(entry);
    const others = storedNames(query, name).filter((stored) => stored !== name);
    return others.map((stored) => (PLAIN.test(stored) ? stored : JSON.stringify(stored)) + entry.slice(name.length));
  });
  return [...names, ...new Set(added.filter((entry) => !names.includes(entry)))];
}

/** The entries of an erasure's list that have a name of the code, which events are not expected to have. */
export function unstoredEntries(query: unknown, given: string | readonly string[]): string[] {
  return [given].flat().filter((entry) => !storedNames(query, nameIn(entry)).includes(nameIn(entry)));
}

function nameIn(entry: string): string {
  return entry.split("^=")[0] ?? entry;
}
