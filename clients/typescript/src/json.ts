// Writes JSON, and refuses what `JSON.stringify` would silently store as `null` or `{}`.

import { Decimal, stringifyExact } from "./exact.js";

const BOXES = ["String", "Number", "Boolean"];
/** Even with fields of their own, these lose their content. */
const OPAQUE = ["Map", "Set", "Error", "Promise"];

export function kindOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

export function jsonOf(payload: object, isTyped = false): string {
  // First, because it finds cycles. A replacer would take longer than the walk.
  const json = (isTyped ? undefined : plainJson(payload)) ?? stringifyExact(payload, isTyped);
  const seen = { decimal: false };
  const loss = lossIn(payload, "", seen);
  if (!loss) return seen.decimal && !isTyped ? stringifyExact(payload, false) : json;
  const advice = "give a string, a finite number, a boolean, null, an array or a plain object";
  throw new TypeError(`JSON cannot hold the ${loss.what} at "${loss.path.join(".")}": ${advice}`);
}

/** Nothing if it has a `bigint`. After any other error, the exact writer throws it again. */
function plainJson(payload: object): string | undefined {
  try {
    return JSON.stringify(payload);
  } catch {
    return undefined;
  }
}

function lossIn(
  given: unknown,
  key: string | number,
  seen: { decimal: boolean },
): { what: string; path: (string | number)[] } | undefined {
  if (typeof given === "string") return undefined;
  if (given instanceof Date) return Number.isNaN(given.getTime()) ? { what: "invalid Date", path: [] } : undefined;
  if (given instanceof Decimal) seen.decimal = true;
  const toJson = (given as { toJSON?: unknown } | null | undefined)?.toJSON;
  const value: unknown = typeof toJson === "function" ? toJson.call(given, String(key)) : given;
  const what = lostAs(value, typeof key === "number");
  if (what) return { what, path: [] };
  if (typeof value !== "object" || value === null) return undefined;
  for (const inner of Array.isArray(value) ? value.keys() : Object.keys(value)) {
    const loss = lossIn((value as Record<string, unknown>)[inner], inner, seen);
    if (loss) return { what: loss.what, path: [inner, ...loss.path] };
  }
  return undefined;
}

/** An optional field that is `undefined`, and a method, are left out and lose nothing. */
function lostAs(value: unknown, isInArray: boolean): string | undefined {
  if (typeof value === "number") return Number.isFinite(value) ? undefined : String(value);
  if (typeof value === "symbol") return "symbol";
  if (value === undefined || typeof value === "function") return isInArray ? typeof value : undefined;
  if (typeof value !== "object" || value === null || Array.isArray(value)) return undefined;
  if (Object.getPrototypeOf(value) === Object.prototype) return undefined;
  const kind = kindOf(value);
  if (kind === "Object" || BOXES.includes(kind) || (ArrayBuffer.isView(value) && kind !== "DataView")) return undefined;
  return OPAQUE.includes(kind) || Object.keys(value).length === 0 ? kind : undefined;
}
