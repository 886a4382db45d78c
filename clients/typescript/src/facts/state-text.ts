// The state of a cached model as a string. Unlike JSON, V8's format keeps maps, sets, dates and bigints.

import { isDeepStrictEqual, types } from "node:util";
import { deserialize, serialize } from "node:v8";
import { Decimal } from "../exact.js";

/** Throws unless the text gives a faithful copy. A `Decimal` travels as a boxed string. */
export function encodeState(state: unknown): string {
  const views = new Map<ArrayBufferLike, ArrayBufferView[]>();
  const boxed = mapObjects(state, (value) => {
    if (Decimal.isDecimal(value)) return Object(value.valueOf());
    if (types.isAnyArrayBuffer(value)) checkOwnBytes(new DataView(value), views);
    else if (ArrayBuffer.isView(value)) checkOwnBytes(value, views);
    else checkOnlyData(value);
    return value;
  });
  const text = serialize(boxed).toString("base64");
  if (!isDeepStrictEqual(decodeState(text), state)) {
    throw new TypeError("it would be read back with another value: use no instances of classes");
  }
  return text;
}

export function decodeState(text: string): unknown {
  return mapObjects(deserialize(Buffer.from(text, "base64")), (value) =>
    value instanceof String ? new Decimal(`${value}`) : value,
  );
}

function checkOnlyData(value: object): void {
  const builtIn = Array.isArray(value) ? "length" : value instanceof RegExp ? "lastIndex" : undefined;
  const isData = (key: string | symbol) => {
    const property = Object.getOwnPropertyDescriptor(value, key);
    return key === builtIn || (property?.enumerable && "value" in property);
  };
  if (types.isProxy(value) || !Reflect.ownKeys(value).every(isData)) {
    throw new TypeError("it has a getter, a setter, a hidden property or a proxy: derive such values with map()");
  }
}

/** The copy of each view has its own bytes. */
function checkOwnBytes(view: ArrayBufferView, seen: Map<ArrayBufferLike, ArrayBufferView[]>): void {
  const others = seen.get(view.buffer) ?? [];
  const end = (of: ArrayBufferView) => of.byteOffset + of.byteLength;
  if (others.some((other) => other.byteOffset < end(view) && view.byteOffset < end(other))) {
    throw new TypeError("it has two views of the same bytes: keep an offset instead of one of them");
  }
  seen.set(view.buffer, [...others, view]);
}

/** An object that is reached on several paths stays one object. */
function mapObjects(root: unknown, map: (value: object) => object): unknown {
  const copies = new Map<object, object>();
  const copyOf = (given: unknown): unknown => {
    if (typeof given !== "object" || given === null) return given;
    if (copies.has(given)) return copies.get(given);
    const value = map(given);
    const kind = [Object, Array, Map, Set].find((one) => Object.getPrototypeOf(value) === one.prototype);
    const copy = kind ? Reflect.construct(kind, Array.isArray(value) ? [value.length] : []) : value;
    copies.set(given, copy);
    if (!kind) return copy;
    if (value instanceof Map) for (const [key, each] of value) copy.set(copyOf(key), copyOf(each));
    else if (value instanceof Set) for (const each of value) copy.add(copyOf(each));
    else
      for (const [key, each] of Object.entries(value)) {
        // An assignment would take the key `__proto__` for the prototype.
        Object.defineProperty(copy, key, { value: copyOf(each), enumerable: true, writable: true, configurable: true });
      }
    return copy;
  };
  return copyOf(root);
}
