// How numbers, times and durations are written.
import { builtinKinds } from "./tables.ts";

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

/** A count in full: 12,431. */
export function number(n: number | string | undefined): string {
  return whole.format(typeof n === "string" ? BigInt(n) : (n ?? 0));
}

/** A count in little room: 12.4K. */
export function short(n: number): string {
  return Math.abs(n) < 10_000 ? whole.format(n) : compact.format(n);
}

/** A count that may be a lower bound: "10,000+". */
export function count(c: { n?: string; more?: boolean } | undefined): string {
  return number(c?.n ?? 0) + (c?.more ? "+" : "");
}

/** The same in little room: "10K+". */
export function shortCount(c: { n?: string; more?: boolean } | undefined): string {
  return short(Number(c?.n ?? 0)) + (c?.more ? "+" : "");
}

/** A number with its noun: "1 job", "2 jobs", "2 batches". */
export function plural(n: number, one: string, many?: string): string {
  return `${number(n)} ${n === 1 ? one : (many ?? one + "s")}`;
}

/** Milliseconds since 1970 of a timestamp of the API; undefined if it is not set. */
export function millis(t: string | undefined): number | undefined {
  if (!t) return undefined;
  const ms = Date.parse(t.replace(/(\.\d{3})\d+/, "$1"));
  return Number.isNaN(ms) ? undefined : ms;
}

/** Milliseconds of a duration of the API ("1.5s"); undefined if it is not set. */
export function durationMillis(d: string | undefined): number | undefined {
  return d ? parseFloat(d) * 1000 : undefined;
}

/** A duration of the API from milliseconds. */
export function durationOf(ms: number): string {
  return `${ms / 1000}s`;
}

/** A duration, two units at most: "350 ms", "12.4 s", "3 m 20 s", "2 d 4 h". */
export function duration(ms: number | undefined): string {
  if (ms === undefined) return "–";
  const sign = ms < 0 ? "−" : "";
  const a = Math.abs(ms);
  if (a < 1) return sign + `${a === 0 ? 0 : a.toPrecision(1)} ms`;
  if (a < 999.5) return sign + `${Math.round(a)} ms`;
  if (a < 9_950) return sign + `${(a / 1000).toFixed(1)} s`;
  let s = Math.round(a / 1000);
  const parts: string[] = [];
  for (const [unit, size] of [["d", 86_400], ["h", 3600], ["m", 60], ["s", 1]] as const) {
    const n = Math.floor(s / size);
    s -= n * size;
    if (n > 0 || parts.length > 0) parts.push(n > 0 ? `${n} ${unit}` : "");
    if (parts.length === 2) break;
  }
  return sign + parts.filter((p) => p !== "").join(" ");
}

/** An age in whole seconds, beyond a minute like other durations. */
export function age(ms: number): string {
  return ms < 60_000 ? `${Math.floor(Math.max(0, ms) / 1000)} s` : duration(ms);
}

/** How long ago, or how long until: "12 s ago", "in 3 m". One unit, or two where one would leave out much: "in 1 h 48 m". */
export function relative(ms: number, now: number): string {
  const d = now - ms;
  const a = Math.abs(d);
  if (a < 1500) return "now"; // clocks differ, and the page's moves once a second
  let text = "";
  for (const [unit, size, part] of [["d", 86_400_000, 3_600_000], ["h", 3_600_000, 60_000], ["m", 60_000, 0], ["s", 1000, 0]] as const) {
    if (a >= size) {
      text = part > 0 && a < 10 * size ? duration(Math.floor(a / part) * part) : `${Math.floor(a / size)} ${unit}`;
      break;
    }
  }
  return d >= 0 ? `${text} ago` : `in ${text}`;
}

const twoDigits = (n: number): string => String(n).padStart(2, "0");

/** A time of the day here: 14:03:07, with milliseconds if asked. */
export function clock(ms: number, precise = false): string {
  const t = new Date(ms);
  const s = `${twoDigits(t.getHours())}:${twoDigits(t.getMinutes())}:${twoDigits(t.getSeconds())}`;
  return precise ? `${s}.${String(t.getMilliseconds()).padStart(3, "0")}` : s;
}

/** A day here: 2026-11-20. */
export function day(ms: number): string {
  const t = new Date(ms);
  return `${t.getFullYear()}-${twoDigits(t.getMonth() + 1)}-${twoDigits(t.getDate())}`;
}

const zoneWriters = new Map<string | undefined, Intl.DateTimeFormat>();

/** What a zone is called at a time, such as UTC or GMT+1; without a zone, the reader's. */
export function zoneName(ms: number, zone?: string): string {
  if (!zoneWriters.has(zone)) zoneWriters.set(zone, new Intl.DateTimeFormat(undefined, { timeZoneName: "short", ...(zone ? { timeZone: zone } : {}) }));
  return zoneWriters.get(zone)!.formatToParts(ms).find((p) => p.type === "timeZoneName")?.value ?? "";
}

/** Day, time and zone here: 2026-11-20 14:03:07 GMT+1. */
export function dateTime(ms: number, precise = false): string {
  return `${day(ms)} ${clock(ms, precise)} ${zoneName(ms)}`;
}

/** A sentence of the engine, with its times as the clocks here show them. */
export function withLocalTimes(text: string, now: number): string {
  return text.replace(/\b(until|due at) (\d{4}-\d\d-\d\dT[\d:]{8}(?:Z|[+-]\d\d:\d\d))(?:, (?:in|for another) (?:-?[\dhms.]+s|\d+ \w+s)\b)?/g, (found, word: string, at: string) => {
    const ms = Date.parse(at);
    return Number.isNaN(ms) ? found : `${word} ${dateTime(ms)} (${relative(ms, now)})`;
  }).replace(/\b(\d{4}-\d\d-\d\d) ([\d:]{8}) UTC\b/g, (found, date: string, time: string) => {
    const ms = Date.parse(`${date}T${time}Z`);
    return Number.isNaN(ms) ? found : dateTime(ms);
  });
}

/** JSON text, or its start, without the escapes that Go writes for <, > and &. */
export function unescaped(json: string): string {
  return json.replace(/\\(?:u00(3c|3e|26)|.)/g, (escape, code?: string) => (code ? String.fromCharCode(Number.parseInt(code, 16)) : escape));
}

/** Bytes: 820 B, 12.3 kB. */
export function bytes(n: number): string {
  if (n < 1000) return `${n} B`;
  for (const [unit, size] of [["GB", 1e9], ["MB", 1e6], ["kB", 1e3]] as const) {
    if (n >= size) return `${(n / size).toFixed(n < 10 * size ? 1 : 0)} ${unit}`;
  }
  return `${n} B`;
}

/** The end of an id, enough to tell ids of one list apart. */
export function shortId(id: string): string {
  const [workflow, node] = id.split("/");
  const tail = workflow!.slice(-8);
  return node === undefined ? tail : `${tail}/${node}`;
}

/** What people see for a kind. One of Heddle's own is shown as what it is for. */
export function kindLabel(kind: string | undefined): string {
  return builtinKinds.find((k) => k.name === kind)?.shown ?? kind ?? "";
}

/** Whether a unique key is the hash that a series gives the run of a row. */
export function isKeyOfRow(key: string | undefined): boolean {
  return key?.startsWith("heddle-row-") ?? false;
}

/** What people know a run by: its unique key or, for the row of a series, the id that it has as a tag. */
export function keyOfRun({ unique = "", tags = [] }: { unique?: string; tags?: string[] } = {}): string {
  return (isKeyOfRow(unique) && tags.find((tag) => !tag.startsWith("series/"))) || unique;
}

/** The time for which a schedule has started a run, as in "2026-03-01 02:30". It is empty for other runs. */
export function scheduledTime({ fireTime }: { fireTime?: string } = {}): string {
  const at = millis(fireTime);
  return at === undefined ? "" : `${day(at)} ${clock(at).replace(/:00$/, "")}`;
}

/** Whether a job only keeps a template or left-out rows for the run of a workflow file, as IsRecord in package builtin. */
export function isRecord({ kind, name = "" }: { kind?: string; name?: string }): boolean {
  return kind === "template" && (name === "template" || name.startsWith("left-out-"));
}

/** Whether a kind, with its "flow:", is one of those that locks are made of. */
export function isLockKind(kind: string | undefined): boolean {
  return builtinKinds.some((k) => k.name === kind && k.isOfLock);
}

/** A job or batch of a workflow, in any message of the API. */
interface NamedNode {
  node?: number;
  name?: string;
  kind?: string;
  batchPath?: string;
}

/**
 * What people call the nodes of one list, such as "part-7.csv/transform". The batches that contain all of them are omitted.
 * A node without a name gets its number only if nothing else distinguishes it from the others in the list.
 */
export function nodeLabels(nodes: readonly NamedNode[]): string[] {
  const paths = nodes.map((n) => (n.batchPath ? n.batchPath.split("/") : []));
  const firstDifference = paths[0]?.findIndex((name, depth) => paths.some((path) => path[depth] !== name));
  const isAlone = nodes.every((n) => n.node === nodes[0]!.node);
  if (isAlone && nodes.every((n) => !n.name && n.kind && n.batchPath)) return nodes.map((n) => `${kindLabel(n.kind)} in ${n.batchPath}`);
  const shared = isAlone ? 0 : firstDifference === -1 ? paths[0]!.length : firstDifference ?? 0;
  const labels = nodes.map((n, i) => [...paths[i]!.slice(shared), n.name || kindLabel(n.kind) || "node"].join("/"));
  const lastNodeOf = new Map(labels.map((label, i) => [label, nodes[i]!.node]));
  const ambiguous = new Set(labels.filter((label, i) => lastNodeOf.get(label) !== nodes[i]!.node));
  return nodes.map((n, i) => (n.name || (n.kind && !ambiguous.has(labels[i]!)) ? labels[i]! : `${labels[i]} ${n.node ?? 0}`));
}

/** What people call a node on its own, such as "import/part-7.csv/transform". A job without a name has no such path, and is "transform in import/part-7.csv". */
export function nodeLabel(n: NamedNode): string {
  return nodeLabels([n])[0]!;
}

/** A text of the engine as the beginning of a sentence. */
export function capital(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** Things per second: "0.4", "12", "1.2K", "<0.1". */
export function perSecondText(perSecond: number): string {
  if (perSecond > 0 && perSecond < 0.05) return "<0.1";
  return perSecond >= 10 || perSecond === 0 ? short(Math.round(perSecond)) : perSecond.toFixed(1);
}

/** Whether the jobs of a kind are waits, such as sleeps, which no worker runs. */
export function isWaitKind(kind: string | undefined): boolean {
  return kind === "heddle.sleep" || builtinKinds.some((k) => k.name === kind && k.awaits);
}
