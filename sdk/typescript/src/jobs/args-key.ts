// The key of uniqueByArgs, as docs/kinds.md defines it. The client makes it, because an engine cannot read encoded arguments.
import { createHash } from "node:crypto";

const maxKindBytes = 167;
const emptyValues = new Set(["null", "false", "0", '""', "[]", "{}", '"0001-01-01T00:00:00Z"']);
const rfc3339 = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(\.\d{1,9})?(Z|[+-]\d\d:\d\d)$/;

/** Returns the unique key for a kind and tenant, and for arguments that have been through JSON. */
export function argsKey(kind: string, args: unknown, tenant?: string): string {
  const spelled = spell(args ?? null);
  const hashed = [kind, emptyValues.has(spelled) ? "" : spelled];
  if (tenant) hashed.push(tenant);
  const hash = createHash("sha256").update(hashed.join("\0")).digest("hex");
  const { read } = new TextEncoder().encodeInto(kind, new Uint8Array(maxKindBytes));
  return `${kind.slice(0, read)}:${hash.slice(0, 32)}`;
}

function spell(value: unknown): string {
  if (typeof value === "string") return quote(inUtc(value));
  if (typeof value === "bigint") return spellBigint(value);
  if (Array.isArray(value)) return `[${value.map(spell).join(",")}]`;
  if (typeof value !== "object" || value === null) return String(value);
  const fields = Object.entries(value)
    .map(([name, field]) => ({ name, spelled: spell(field) }))
    .filter(({ spelled }) => !emptyValues.has(spelled))
    .sort((a, b) => Buffer.compare(Buffer.from(a.name), Buffer.from(b.name)));
  return `{${fields.map(({ name, spelled }) => `${quote(name)}:${spelled}`).join(",")}}`;
}

// From 22 digits on, JavaScript prints numbers with an exponent.
function spellBigint(value: bigint): string {
  const [, first, rest] = /^(-?\d)(\d{21,})$/.exec(String(value)) ?? [];
  return rest ? `${first}${trimFraction(`.${rest}`)}e+${rest.length}` : String(value);
}

function quote(text: string): string {
  return `"${text.replace(/["\\]|[^ -\uffff]/g, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`)}"`;
}

// Returns a time in UTC, and any other text as it is.
function inUtc(text: string): string {
  const [, clock, fraction = "", zone] = rfc3339.exec(text) ?? [];
  const isRealTime = clock && new Date(`${clock}Z`).toJSON()?.startsWith(clock);
  const utc = isRealTime && new Date(clock + zone).toJSON();
  return utc ? utc.replace(".000", trimFraction(fraction)) : text;
}

function trimFraction(fraction: string): string {
  return fraction.replace(/\.?0+$/, "");
}
