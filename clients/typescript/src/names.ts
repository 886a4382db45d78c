// The names that query texts understand or refuse. A condition on a mistaken name would match nothing, and guard nothing.

const STORE_NAMES = new Map([
  ["@type", "__eventType"],
  ["@id", "__eventId"],
  ["@write_id", "__writeId"],
  ["@time", "__dateCreated"],
]);

const RENAMED = new Map([
  ["event_type", "@type"],
  ["event_id", "@id"],
  ["write_id", "@write_id"],
]);

const ROOT = /^(data\.|attributes\.|\$\.|\.)/;
const INDEX = /\[(\*|\d*)\]/;
const INVISIBLE = /[\p{Cc}\u200b\ufeff]/u;

/** The name that a node knows. */
export function storeNameOf(name: string): string {
  const known = STORE_NAMES.get(name);
  if (known) return known;
  const mistake = mistakeIn(name);
  if (!mistake) return name;
  const quoted = JSON.stringify(name);
  throw new TypeError(`tag(${quoted}): ${mistake}. If the data has a field of this name, write field(${quoted})`);
}

function mistakeIn(name: string): string | undefined {
  const write = (right: string) => `write tag(${JSON.stringify(right)})`;
  const without = (part: RegExp) => write(name.replace(new RegExp(part, "gu"), ""));
  const renamed = RENAMED.get(name);
  if (renamed) return `the store has another name for this: ${write(renamed)}`;
  if (name.startsWith("@")) return "only @type, @id, @write_id and @time begin with @";
  if (INVISIBLE.test(name)) return `the name has an invisible character: ${without(INVISIBLE)}`;
  if (name.startsWith("metadata.")) return "metadata is not searched: save the value in data or as an attribute";
  if (ROOT.test(name)) return `names begin at the root of data, and attributes are among them: ${without(ROOT)}`;
  if (INDEX.test(name)) return `an array stands for all its elements: ${without(INDEX)}`;
  return undefined;
}
