// Translates comparisons of decoded values into a query on the stored JSON, exactly or not at all.

import { isDeepStrictEqual } from "node:util";
import { ALWAYS, type Alternatives, both, negation, type Tag } from "./alternatives.js";
import { Decimal } from "./exact.js";
import { SAMPLES } from "./probe.js";
import { isPlainString } from "./schema-parts.js";
import { hasValue, holds, isNumeric, isObject, storedForm, storedKind } from "./stored.js";
import { NeverMatches, type Step, type StoredField, Untranslatable, type Vacant } from "./stored-field.js";

const WHOLE_MILLISECOND = /^(\d{4}-\d\d-\d\dT[\d:]{8}\.\d{3})000000Z$/;

/** The fields of one event type, by their dotted paths. */
export type FieldsOf = (path: string) => StoredField[];

export class Translator {
  /** Each rejects if an asynchronous schema turns out to read a missing field or a time otherwise than the query assumes. */
  readonly doubts: Promise<void>[] = [];

  constructor(private readonly fieldsOf: FieldsOf) {}

  /** The events whose field compares so. Throws `Untranslatable`. */
  translate(path: string, operator: string, value: unknown): Alternatives {
    if (operator === "ne") return this.notEqual(path, value);
    if (value === null) {
      if (operator !== "eq") throw new NeverMatches("null has no order");
      const vacant = negation(this.translate(path, "exists", ""));
      if (vacant.length === 0 || !this.mayLackValue(path)) throw new NeverMatches("the field always has a value");
      if (this.fieldsOf(path).some((field) => field.mayBeEmpty.at(-1))) {
        throw new Untranslatable("to a node, null and an empty object or array are alike");
      }
      return vacant;
    }
    const stored = storedForm(value);
    if (Array.isArray(stored)) throw new Untranslatable("a node compares single values, not whole arrays");
    const isScalar = typeof value !== "object" || value instanceof Date || Decimal.isDecimal(value);
    if (!isScalar && operator !== "eq")
      throw new Untranslatable("its stored form may not keep the order of its values");
    return isObject(stored) ? this.equalObject(path, value, stored) : this.compared(path, operator, value, stored);
  }

  private compared(path: string, operator: string, value: unknown, stored: unknown): Alternatives {
    const text = textOf(value, stored);
    const isDate = value instanceof Date;
    const found: Alternatives[] = [];
    let never = new NeverMatches("the schema has no such field");
    for (const field of this.fieldsOf(path)) {
      try {
        const operand = operator === "exists" ? stored : operandOf(field, operator, stored, text);
        found.push(new Comparison(field, operator, operand, text, isDate, this.doubts).below(0, ""));
      } catch (error) {
        if (!(error instanceof NeverMatches)) throw error;
        never = error;
      }
    }
    if (!found[0]) throw never;
    if (found.every((other) => other === found[0] || isDeepStrictEqual(other, found[0]))) return found[0];
    throw new Untranslatable("the objects of a union read it in different ways");
  }

  private notEqual(path: string, value: unknown): Alternatives {
    if (value === null) return this.notNull(path);
    const equal = this.translate(path, "eq", value);
    const isList = this.fieldsOf(path).some(({ isArray, steps }) => isArray || steps.at(-1)?.isInArray);
    const [[tag, ...moreTags] = [], ...more] = equal;
    const isPlain = tag && tag.operator !== "prefix" && moreTags.length + more.length === 0;
    // Then `ne`, which needs a value, means the same. For an array it stays "has elements, and none is equal".
    if (isPlain && (isList || this.fieldsOf(path).every((field) => !field.vacant.flat().length))) {
      for (const later of isList ? [] : this.fieldsOf(path).flatMap((field) => field.later)) {
        if (later) this.doubts.push(doubt(later, () => false));
      }
      return [[{ ...tag, operator: "ne" }]];
    }
    return isList ? both(this.translate(path, "exists", ""), negation(equal)) : negation(equal);
  }

  /** An empty array or object is a value, although `exists` does not find it. */
  private notNull(path: string): Alternatives {
    const fields = this.fieldsOf(path);
    if (!fields.some((field) => field.mayBeEmpty.at(-1) && !field.steps.at(-1)?.isInArray)) {
      return this.translate(path, "exists", "");
    }
    if (fields.every(isNeverNull)) return ALWAYS;
    throw new Untranslatable("to a node, null and an empty object or array are alike");
  }

  /** Each field of the object's schema must be equal, also one that the value leaves out. */
  private equalObject(path: string, value: unknown, stored: Record<string, unknown>): Alternatives {
    const [field, ...others] = this.fieldsOf(path);
    if (!field) throw new NeverMatches("the schema has no such field");
    const keys = field.keysBelow();
    if (!keys || others.length > 0 || field.steps.at(-1)?.isInArray || !hasValue(stored)) {
      throw new Untranslatable("its fields alone do not tell whether two values are equal; compare them one by one");
    }
    const parts = [...new Set([...Object.keys(stored), ...keys])];
    return parts.map((key) => this.translate(`${path}.${key}`, "eq", partOf(value, stored, key))).reduce(both, ALWAYS);
  }

  private mayLackValue(path: string): boolean {
    return this.fieldsOf(path).some(({ vacant, later }) => vacant.flat().length > 0 || later.length > 0);
  }
}

class Comparison {
  constructor(
    private readonly field: StoredField,
    private readonly operator: string,
    private readonly stored: unknown,
    private readonly text: string,
    /** Whether the caller has given the operand as a `Date`. */
    private readonly isDate: boolean,
    private readonly doubts: Promise<void>[],
  ) {}

  /** Exact for the events that have the object at `parent`. */
  below(depth: number, parent: string): Alternatives {
    const { names, isInArray } = this.field.steps[depth] as Step;
    const isLast = depth === this.field.steps.length - 1;
    const outcome = this.withoutValue(depth);
    const inner = !isLast && this.withoutValue(depth + 1) === true;
    if (isInArray && (outcome || names.length > 1)) {
      throw new Untranslatable("a node cannot tell which elements of an array lack a field");
    }
    const later = this.field.later[depth];
    if (later) this.doubts.push(doubt(later, (vacant) => this.holdsFor(vacant) === (outcome ?? false)));
    // Then the alternative for a missing child also decides rightly about a missing parent.
    if (!isLast && names.length === 1 && (outcome ?? inner) === inner) {
      return this.below(depth + 1, `${parent}${names[0]}.`);
    }
    const result: Alternatives = [];
    const missing: Tag[] = [];
    for (const name of names.map((own) => parent + own)) {
      const found = isLast ? [this.tagsFor(name)] : this.below(depth + 1, `${name}.`);
      const present = inner ? both([[{ name, operator: "exists", value: "" }]], found) : found;
      result.push(...present.map((tags) => [...missing, ...tags]));
      missing.push({ name, operator: "not exists", value: "" });
    }
    return outcome ? [...result, missing] : result;
  }

  private tagsFor(name: string): Tag[] {
    const { operator, text: value } = this;
    const dependsOnFinerDigits = ["eq", "gt", "lte"].includes(operator);
    const milliseconds = dependsOnFinerDigits && this.millisecondsOfTime();
    if (milliseconds && operator === "eq") return [{ name, operator: "prefix", value: milliseconds }];
    if (milliseconds) return [{ name, operator, value: `${milliseconds}999999Z` }];
    const tag = { name, operator: operator === "eq" ? "" : operator, value };
    // `n=10` finds 10 and "10", but only a text has a beginning.
    const isAmbiguous =
      operator === "eq" && this.field.kinds.size > 1 && (isNumeric(value) || /^(true|false)$/.test(value));
    return isAmbiguous
      ? [tag, { name, operator: typeof this.stored === "string" ? "prefix" : "not prefix", value }]
      : [tag];
  }

  /** The beginning of the operand, if it is a time and the field reads every time with that beginning as it. */
  private millisecondsOfTime(): string | undefined {
    const beginning = WHOLE_MILLISECOND.exec(this.text)?.[1];
    return beginning && this.readsAsOperand(`${beginning}999999Z`) ? beginning : undefined;
  }

  /**
   * Whether the field drops the finer digits of this time. An asynchronous schema answers too late for the query, so it is
   * assumed to do so if it is compared with a `Date` and is no plain string. A doubt checks that assumption.
   */
  private readsAsOperand(time: string): boolean {
    const saved = this.field.savedEventually(time);
    if (!(saved instanceof Promise)) return saved?.includes(this.text) ?? false;
    const assumed = this.isDate && !isPlainString(this.field.leaf.schema);
    const checked = saved.then((forms) => {
      if (forms === undefined || forms.includes(this.text) === assumed) return;
      throw new Untranslatable(
        "its schema tells too late whether it keeps the finer digits of a time; make it synchronous, or give a value " +
          "of the field's type",
      );
    });
    // The selection reports it, unless the translation fails for another reason first.
    checked.catch(() => {});
    this.doubts.push(checked);
    return assumed;
  }

  /** What the comparison gives if nothing exists at this step. Nothing if such an event cannot be decoded. */
  private withoutValue(depth: number): boolean | undefined {
    const { steps, vacant, mayBeEmpty } = this.field;
    const outcomes = (vacant[depth] ?? []).map((one) => this.holdsFor(one));
    const child = steps[depth + 1];
    const ofEmpty = mayBeEmpty[depth] ? (child && !child.isInArray ? this.withoutValue(depth + 1) : false) : undefined;
    if (ofEmpty !== undefined) outcomes.push(ofEmpty);
    if (new Set(outcomes).size < 2) return outcomes[0];
    const name = steps[depth]?.names[0];
    throw new Untranslatable(
      `the result depends on whether ${name} is missing, null or empty, and to a node these are alike`,
    );
  }

  private holdsFor(vacant: Vacant): boolean {
    if (vacant === "unknown") {
      throw new Untranslatable(
        "the schema does not show what a missing field decodes to; transform fields, not the object",
      );
    }
    if (typeof vacant !== "string") {
      const isComparable = (one: unknown) =>
        this.operator === "exists" || this.field.kinds.size < 2 || storedKind(one) === storedKind(this.stored);
      return vacant.some((one) => isComparable(one) && holds(one, this.operator, this.text));
    }
    if (this.operator === "exists" || (vacant === "fresh" && this.operator === "eq")) return this.operator === "exists";
    throw new Untranslatable("its default is not constant, so old events may not match");
  }
}

/** The operand for one field of a compared object: its stored form, except that each `Date` stays one. */
function partOf(value: unknown, stored: Record<string, unknown>, key: string): unknown {
  const given: Record<string, unknown> = Object(value);
  const mayHaveDate = given[key] instanceof Date || isObject(stored[key]);
  const isStoredByField = typeof given.toJSON !== "function" && Object.hasOwn(stored, key);
  return mayHaveDate && isStoredByField ? given[key] : (stored[key] ?? null);
}

/** Whether every event that can be decoded has the field, perhaps by its default. */
function isNeverNull({ vacant, later, steps }: StoredField): boolean {
  const mayBeScalar = ({ probe }: Step) => SAMPLES.some((sample) => probe.read(sample) !== "rejected");
  if (steps.some((step) => !step.isInAllObjects) || steps.slice(0, -1).some(mayBeScalar)) return false;
  const isValue = (one: Vacant) => one !== "unknown" && !(Array.isArray(one) && one.some((value) => value == null));
  const hasParents = vacant.slice(0, -1).every((readings) => readings.length === 0);
  return later.length === 0 && hasParents && (vacant.at(-1) ?? []).every(isValue);
}

async function doubt(later: Promise<Vacant | undefined>, isAsAssumed: (vacant: Vacant) => boolean): Promise<void> {
  const vacant = await later;
  if (vacant === undefined || isAsAssumed(vacant)) return;
  throw new Untranslatable("a missing field may match, but its schema tells that too late; make it synchronous");
}

/** The stored value that a match has. It may be spelt as another type, as "42" for 42. */
function operandOf(field: StoredField, operator: string, stored: unknown, text: string): unknown {
  const { kinds, choices } = field;
  const kind = storedKind(stored);
  if (field.isUnstable) throw new Untranslatable("its schema does not read a value back as it is saved");
  const wrong = () =>
    new NeverMatches(`the field holds ${choices?.join(" or ") ?? [...kinds].map((one) => `a ${one}`).join(" or ")}`);
  if (operator !== "eq") {
    if (kind === "boolean") throw new NeverMatches("to a node, booleans have no order");
    if (kinds.size > 1 && operator !== "prefix")
      throw new Untranslatable("its values have several types, and no order");
    const isNumberAsText = operator !== "prefix" && kinds.has("number") && isNumeric(text);
    if (kinds.size > 0 && !isNumberAsText && !(kinds.has(kind) && (operator !== "prefix" || kind === "text")))
      throw wrong();
    return stored;
  }
  const saved = field.saved(stored);
  if (saved?.some((one) => holds(one, "eq", text))) return saved[0];
  if (saved) throw new NeverMatches(`the value would be read back as ${String(saved[0])}`);
  if (choices?.some((one) => holds(one, "eq", text)) === false) throw wrong();
  // An earlier release may have lacked a constraint, so only the type counts.
  if (kinds.size === 0 || kinds.has(kind)) return stored;
  if (kinds.size === 1 && (kinds.has("number") ? isNumeric(text) : kinds.has("text") || /^(true|false)$/.test(text)))
    return stored;
  throw wrong();
}

/** A number keeps the caller's spelling, and so a save that is repeated keeps its bytes. */
function textOf(value: unknown, stored: unknown): string {
  if (!hasValue(stored)) throw new NeverMatches("it is not a string, finite number or boolean");
  return String(typeof value !== "object" || Decimal.isDecimal(value) ? value : stored);
}
