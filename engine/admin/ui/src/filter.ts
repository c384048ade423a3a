// The search line of the jobs: words such as kind:mail.send, with a value or "a
// value in quotes" after the colon. A word that cannot be understood is an error:
// left out, it would silently show, and change, every job.
import type { JobFilter, Mark, State } from "./gen/api.ts";
import { waitingFor } from "./standing.ts";
import { stateName, stateOf, states, type StateName } from "./state.ts";

export const tokenNames = ["kind", "queue", "name", "id", "workflow", "batch", "error", "tag", "unique", "uses", "key", "tenant", "args", "created", "ended", "like", "undo", "problem", "at", "for", "since", "attempt", "open", "resolved", "within", "card"] as const;
export type TokenName = (typeof tokenNames)[number];

export interface Token {
  /** One of tokenNames, or whatever somebody wrote in its place. */
  name: string;
  value: string;
}

/** What each token means, for those who have not met it. */
export const tokenHelp: Record<TokenName, string> = {
  kind: "exact kind of the job",
  queue: "its queue",
  name: "its name in the workflow",
  id: "one job: workflow id/node",
  workflow: "id of its workflow",
  batch: "number of its batch; needs workflow:",
  error: "words in the error",
  tag: "one of its tags",
  unique: "unique key of a standalone job or flow",
  uses: "a resource that it uses",
  key: "the customer that it is for",
  tenant: "its tenant",
  args: "text in its arguments",
  created: "since 2h, 3d or 2026-11-20, or between: 3d..2d",
  ended: "when it finished; same format as created:",
  like: "error of a group of failures, with … for the parts that differ",
  undo: "compensation status: failed, skipped, unsure or done; or running, or no",
  problem: "flows that need attention: stuck, mark or mailbox",
  at: "the call at which a flow waits",
  for: "what a flow waits for, such as message, time or failing",
  since: "when a flow reached its current call; same format as created:",
  attempt: "cutoff: an attempt was lost or timed out",
  open: "was unfinished at this time",
  resolved: "yes or no: whether somebody chose Resolve, or cancelled the job individually",
  within: "number of a batch, with its inner batches; needs workflow:",
  card: "jobs on the same card as this node; needs workflow:",
};

const examples: Record<TokenName, string> = {
  kind: "kind:mail.send", queue: "queue:bulk", name: "name:welcome", id: "id: followed by a job ID", workflow: "workflow: followed by a workflow ID", batch: "batch:3",
  error: "error:timeout", tag: "tag:urgent", unique: "unique:order-7", created: "created:2h", ended: "ended:2h", like: 'like:"timeout after …"',
  uses: "uses:smtp/example.com", key: "key:customer-7", tenant: "tenant:acme", args: "args:anna@example.com",
  undo: "undo:failed, undo:skipped, undo:unsure, undo:done, undo:running or undo:no", problem: "problem:stuck, problem:mark or problem:mailbox",
  at: "at:label", for: "for:message, for:time, for:job, for:failing, for:approval, for:run, for:first, for:worker or for:fix", since: "since:..2d",
  attempt: "attempt:cutoff", open: "open:2h or open:2026-11-20T14:00", resolved: "resolved:yes or resolved:no", within: "within:3", card: "card:3",
};

/** For a search without results. Jobs often have no address, so finding none does not mean that no email was sent. */
export const ID_HINT = "If jobs store only an ID, such as a customer number, search for that ID.";

/** What follows at: for the flows that stand at no call. */
export const NO_CALL = "-";

/** What follows undo: for each mark. */
const marks: [string, Mark][] = [["failed", "MARK_UNDO_FAILED"], ["skipped", "MARK_UNDO_SKIPPED"], ["unsure", "MARK_UNSURE"], ["done", "MARK_UNDONE"]];

/** What follows problem:, and the field of the filter that it sets. */
const problems = [["stuck", "stuck"], ["mark", "markOpen"], ["mailbox", "mailboxFilling"]] as const;

/** The fields of the filter for the two ends of each span. */
const spans = { created: ["from", "to"], ended: ["endedFrom", "endedTo"], since: ["standingFrom", "standingTo"] } as const;

/** What to write instead of words that people try. */
const hintsForWrongNames: Record<string, string> = {
  state: "choose the state in the tabs above",
  mark: "write undo:failed, undo:skipped, undo:unsure or undo:done, or problem:mark for all unresolved compensation problems",
  stuck: "write problem:stuck",
  from: "write ended:2h for jobs that finished in the last two hours, or created:2h",
  to: "write ended:..2h for jobs that finished more than two hours ago, or created:..2h",
};

const uuid = /^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$/i;
const jobId = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}(\/\d{1,10})?$/i;

function isTokenName(name: string): name is TokenName {
  return tokenNames.includes(name as TokenName);
}

/**
 * Splits a search line into its tokens, each with the word that it was read from. A word without a name is an id if it
 * looks like one, and otherwise a kind. An id must be whole: only the command line takes the beginning of one.
 */
function readWords(line: string): [token: Token, word: string][] {
  return [...line.matchAll(/(?:([a-z]+):)?(?:"((?:[^"\\]|\\.)*)(?:"|\\?$)|([^\s"]\S*))/gi)].map(([, name, quoted, bare = ""]) => {
    const value = quoted?.replace(/\\(.)/g, "$1") ?? bare;
    if (name) {
      const lower = name.toLowerCase();
      return [{ name: isTokenName(lower) || lower in hintsForWrongNames ? lower : name, value }, `${name}:${value}`];
    }
    const nothingFollowsColon = /^[a-z]+:$/i.test(bare);
    if (nothingFollowsColon) return [{ name: bare.slice(0, -1).toLowerCase(), value: "" }, value];
    return [{ name: uuid.test(value) ? "workflow" : jobId.test(value) ? "id" : "kind", value }, value];
  });
}

/** Reads a search line. Of several tokens of one name the last counts, so that saved addresses still open; repeatedName reports them. */
export function parseTokens(line: string): Token[] {
  return readWords(line).map(([t]) => t).reduce(withToken, []);
}

/** Says what is wrong if two words of a line set the same name, as the command line does. */
export function repeatedName(line: string): string | undefined {
  const seen = new Map<string, string>();
  for (const [{ name }, word] of readWords(line)) {
    const address = name === "kind" && seen.has(name) ? [seen.get(name), word].find((w) => /^[^:]+@/.test(w!)) : undefined;
    if (address) return `"${address}" has no filter name; write ${token("args", address)} to search the arguments`;
    if (seen.has(name)) return `"${seen.get(name)}" and "${word}" both set ${name}:, but each filter can be used only once; remove one, or use quotes if you meant one value with spaces`;
    seen.set(name, word);
  }
  return undefined;
}

/**
 * What the top box looks for everywhere: a text without filters, or only a tag or a unique key, which workflows have too.
 * Undefined for a line that is about the list of jobs.
 */
export function globalSearchOf(line: string): { text: string; as?: "tag" | "unique" } | undefined {
  const [tokens, text] = [parseTokens(line), line.trim()];
  const [first] = tokens;
  if (tokens.length === 1 && !repeatedName(line) && first?.value.trim() && (first.name === "tag" || first.name === "unique")) return { text: first.value, as: first.name };
  const quoted = /^"([^"]*\S[^"]*)"$/.exec(text)?.[1];
  if (quoted) return { text: quoted };
  return hasSearchTerm(text) || text === "" ? undefined : { text };
}

function hasSearchTerm(line: string): boolean {
  return [...line.matchAll(/(?:^|\s)([a-z]+):/gi)].some((m) => isTokenName(m[1]!.toLowerCase()) || Object.hasOwn(hintsForWrongNames, m[1]!.toLowerCase()));
}

/**
 * Reads a search for runs, which has the terms of "heddle list --by workflow". Text without a term is the value of "search".
 * The result is the value of each term, or an error message.
 */
export function runSearchOf(line: string): Record<string, string> | string {
  if (!hasSearchTerm(line)) return { search: line };
  // A single key or tag may contain spaces without quotes.
  const words = readWords(line.replace(/^(unique:|tag:)\s*([^":\\]+)$/i, '$1"$2"'));
  const bare = words.filter(([t, word]) => t.value === word);
  const tokens = words.filter((word) => !bare.includes(word)).map(([t]) => t);
  const text: Record<string, string> = bare.length > 0 ? { search: bare.map(([, word]) => word).join(" ") } : {};
  const unsupported = tokens.find((t) => !["name", "tag", "unique", "created"].includes(t.name));
  if (unsupported) return `${unsupported.name}: is not a filter for runs; use name:, tag:, unique: or created:`;
  const filter = repeatedName(writeTokens(tokens)) ?? filterOf(tokens, [], Date.now());
  return typeof filter === "string" ? filter : { ...text, ...Object.fromEntries(tokens.map((t) => [t.name, t.value])) };
}

/** The search line of tokens. */
export function writeTokens(tokens: Token[]): string {
  return tokens.map((t) => `${t.name}:${/^[^\s"\\]+$/.test(t.value) ? t.value : `"${t.value.replace(/["\\]/g, "\\$&")}"`}`).join(" ");
}

/** The search line of one token, for links. */
export function token(name: TokenName, value: string | undefined): string {
  return writeTokens([{ name, value: value ?? "" }]);
}

/** Tokens with one put in the place of those of its name. */
export function withToken(tokens: Token[], t: Token): Token[] {
  return [...tokens.filter((o) => o.name !== t.name), t];
}

/** The filter of the API; a string says which token cannot be understood, and what to write instead. */
export function filterOf(tokens: Token[], states: State[], now: number): JobFilter | string {
  const f: JobFilter = {};
  if (states.length > 0) f.states = states;
  for (const t of tokens) {
    const problem = addCondition(f, t, now);
    if (problem) return problem;
  }
  const part = (["batch", "within", "card"] as const).find((name) => f[name] !== undefined);
  if (part && !f.workflowId) return `${part}: only works together with workflow:`;
  return f;
}

/** Adds the condition of a token, or says what is wrong with it. */
function addCondition(f: JobFilter, { name, value }: Token, now: number): string | undefined {
  if (!isTokenName(name)) {
    const hint = hintsForWrongNames[name] ?? `write ${token("kind", `${name}:${value}`)} for a job of that kind, or use one of ${tokenNames.map((n) => `${n}:`).join(" ")}`;
    return `${name}: is not a filter; ${hint}`;
  }
  if (value.trim() === "") return `${name}: is empty; write ${examples[name]}`;
  switch (name) {
    case "kind": f.kind = value; break;
    case "queue": f.queue = value; break;
    case "name": f.name = value; break;
    case "error": f.error = value; break;
    case "tag": f.tag = value; break;
    case "unique": f.unique = value; break;
    case "uses": case "key": case "tenant": case "args": f[name] = value; break;
    case "like": f.errorGroup = value; break;
    case "at": f.at = value === NO_CALL ? "" : value; break;
    case "for": {
      const waits = waitingFor.find((w) => w.word === value);
      if (!waits) return `for: ${value} is not something that flows wait for; write ${examples.for}`;
      f.waitingFor = waits.value;
      break;
    }
    case "attempt":
      if (value !== "cutoff") return `attempt: ${value} is not a supported value; write ${examples.attempt}`;
      f.cutOff = true;
      break;
    case "resolved":
      if (value !== "yes" && value !== "no") return `resolved: ${value} is neither yes nor no; write ${examples.resolved}`;
      f.resolved = value === "yes";
      break;
    case "open": {
      const at = readTime(value, now);
      if (at === undefined) return `open: ${value} is not a time; write ${examples.open}`;
      f.openAt = new Date(at).toISOString();
      break;
    }
    case "undo": {
      if (value === "running" || value === "no") {
        f.undoing = value === "running";
        break;
      }
      const mark = marks.find(([word]) => word === value)?.[1];
      if (!mark) return `undo: ${value} is not a compensation status; write ${examples.undo}`;
      f.mark = mark;
      break;
    }
    case "problem": {
      const field = problems.find(([word]) => word === value)?.[1];
      if (!field) return `problem: ${value} is not a type of flow problem; write ${examples.problem}`;
      f[field] = true;
      break;
    }
    case "id":
      if (!jobId.test(value)) return `id: ${value} is not a job ID; write the workflow ID, a slash and the job number`;
      f.id = value;
      break;
    case "workflow":
      if (!uuid.test(value)) return `workflow: ${value} is not a workflow ID`;
      f.workflowId = value;
      break;
    case "batch":
    case "within":
    case "card":
      if (!/^\d{1,9}$/.test(value)) return `${name}: ${value} is not the number of a ${name === "card" ? "node" : "batch"}`;
      f[name] = Number(value);
      break;
    case "created":
    case "ended":
    case "since": {
      const span = readSpan(value, now);
      if (!span) return `${name}: ${value} is not a time; write ${name}:2h, ${name}:2026-11-20T14:00, or ${name}:3d..2d for a time range`;
      if (span.from !== undefined && span.to !== undefined && span.from >= span.to) return `${name}: ${value} ends before it begins; write the earlier time first, as in ${name}:3d..2d`;
      const [from, to] = spans[name];
      if (span.from !== undefined) f[from] = new Date(span.from).toISOString();
      if (span.to !== undefined) f[to] = new Date(span.to).toISOString();
    }
  }
  return undefined;
}

/** The tokens that make a filter, its states left out. */
export function tokensOf(f: JobFilter): Token[] {
  const span = (from: string | undefined, to: string | undefined): string | undefined => (from || to ? `${from ?? ""}${to ? `..${to}` : ""}` : undefined);
  const pairs: [TokenName, string | undefined][] = [
    ["id", f.id], ["kind", f.kind], ["queue", f.queue], ["name", f.name], ["workflow", f.workflowId], ["batch", f.batch === undefined || f.batch < 0 ? undefined : String(f.batch)],
    ["error", f.error], ["tag", f.tag], ["unique", f.unique], ["uses", f.uses], ["key", f.key], ["tenant", f.tenant], ["args", f.args],
    ["like", f.errorGroup], ["created", span(f.from, f.to)], ["ended", span(f.endedFrom, f.endedTo)],
    ["at", f.at === "" ? NO_CALL : f.at], ["for", waitingFor.find((w) => w.value === f.waitingFor)?.word], ["since", span(f.standingFrom, f.standingTo)],
    ["undo", f.undoing === undefined ? marks.find(([, mark]) => mark === f.mark)?.[0] : f.undoing ? "running" : "no"],
    ["problem", problems.find(([, field]) => f[field])?.[0]], ["attempt", f.cutOff ? "cutoff" : undefined], ["open", f.openAt],
    ["within", f.within?.toString()], ["card", f.card?.toString()],
    ["resolved", f.resolved === undefined ? undefined : f.resolved ? "yes" : "no"],
  ];
  return pairs.filter((p): p is [TokenName, string] => !!p[1]).map(([name, value]) => ({ name, value }));
}

/** A stretch of time: "2h" is since then, "..2h" before then, "3d..2d" between. */
export function readSpan(text: string, now: number): { from?: number; to?: number } | undefined {
  const [first, last, more] = text.split("..");
  if (more !== undefined || (!first && !last)) return undefined;
  const [from, to] = [first, last].map((t) => (t ? readTime(t, now) : undefined));
  if ((first && from === undefined) || (last && to === undefined)) return undefined;
  return { ...(from !== undefined ? { from } : {}), ...(to !== undefined ? { to } : {}) };
}

/** A time as people write it: how long ago, or a date, in the time zone here. */
export function readTime(text: string, now: number): number | undefined {
  const ago = /^(\d+)(s|m|h|d)$/.exec(text);
  const at = ago ? now - Number(ago[1]) * { s: 1e3, m: 6e4, h: 36e5, d: 864e5 }[ago[2] as "s"]!
    : /^\d{4}-\d\d-\d\d/.test(text) ? Date.parse(text.length === 10 ? `${text}T00:00` : text) : NaN;
  return at >= 0 && at < MAX_TIME_MS ? at : undefined;
}

/** The year 10000: the API knows no later time. */
const MAX_TIME_MS = 253_402_300_800_000;

/** States named in the address, "failed,cancelled"; wrong says which word is not a state that the list has. */
export function statesOf(text: string, of: readonly StateName[] = states): { states: State[]; wrong?: string } {
  const found: State[] = [];
  for (const word of text === "" ? [] : text.split(",")) {
    const state = stateOf(word);
    if (!state || !of.includes(stateName(state))) return { states: [], wrong: `"${word}" is not a state of this list; choose one of ${of.join(", ")}.` };
    found.push(state);
  }
  return { states: found };
}
