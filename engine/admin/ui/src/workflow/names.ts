// Names that share long parts, such as NFCORE_RNASEQ.PREPARE_GENOME.GUNZIP_GTF, are
// shortened so that what tells them apart stays.

/** Where a name differs from all others. */
export interface Difference {
  /** A word of it, after which no other name goes on in the same way. */
  word: number;
  /** The first letter from there on that no other name has. */
  from: number;
}

export const noDifference: Difference = { word: 0, from: 0 };

/** For each name, the difference that takes the fewest letters. In a tie, one at the start of the name wins, or else the last. */
export function differences(names: readonly string[]): Difference[] {
  const suffixes = [...new Set(names)].flatMap((name) => wordStarts(name).map((word) => ({ name, word, text: name.slice(word) + "\0" })));
  suffixes.sort((a, b) => (a.text < b.text ? -1 : a.text > b.text ? 1 : 0));
  const best = new Map<string, Difference>();
  suffixes.forEach(({ name, word, text }, i) => {
    let same = 0; // with the nearest of other names, which are the most alike
    for (const step of [-1, 1]) {
      let j = i + step;
      while (suffixes[j]?.name === name) j += step;
      same = Math.max(same, shared(text, suffixes[j]?.text));
    }
    const known = best.get(name);
    const fewer = known ? known.from - known.word - same || (word && known.word && word - known.word) || known.word - word : 1;
    if (same < text.length && fewer > 0) best.set(name, { word, from: word + same });
  });
  return names.map((n) => best.get(n) ?? noDifference);
}

function wordStarts(name: string): number[] {
  return [0, ...[...name.matchAll(/[._\-/:\s]+/g)].map((m) => m.index + m[0].length).filter((w) => w < name.length)];
}

function shared(a: string, b = ""): number {
  let n = 0;
  while (n < a.length && a[n] === b[n]) n++;
  return n;
}

/** Letters that must be seen of the part that differs, where it is cut. */
const MIN_DIFFERING_LETTERS = 3;
/** How many letters of a word are kept when it is abbreviated. */
const STUB_LETTERS = 3;

/** The name, or as much of it as fits: its beginning, if that tells it apart, else its end, else the parts that do. */
export function shorten(name: string, { word, from }: Difference, fits: (text: string) => boolean): string {
  if (fits(name)) return name;
  const enough = Math.min(from + MIN_DIFFERING_LETTERS, name.length);
  const head = largestThatHolds(name.length, (n) => fits(name.slice(0, n).trimEnd() + "…"));
  if (from === 0 || head >= enough) return name.slice(0, head).trimEnd() + "…";
  const end = endFrom(name, "…", fits);
  if (end <= word) return lastWords(name, end, fits);
  const middle = word + largestThatHolds(name.length - word, (n) => fits(`…${name.slice(word, word + n)}…`));
  if (middle >= enough) return `…${name.slice(word, middle)}…`;
  const stub = name.slice(word, word + STUB_LETTERS) + "…";
  const last = endFrom(name, stub, fits);
  if (last <= from && last < name.length) return stub + withoutLeadingSeparators(name.slice(last));
  const more = largestThatHolds(name.length - from, (n) => fits(`${stub}${name.slice(from, from + n)}…`));
  return more >= MIN_DIFFERING_LETTERS ? `${stub}${name.slice(from, from + more)}…` : "…" + withoutLeadingSeparators(name.slice(Math.max(end, from)));
}

/** The whole words from somewhere on. A number alone says nothing, so it gets the beginning of the word before it. */
function lastWords(name: string, from: number, fits: (text: string) => boolean): string {
  const words = wordStarts(name);
  const first = words.findIndex((w) => w >= from);
  const tail = "…" + name.slice(words[first]);
  const before = name.slice(words[first - 1] ?? 0, words[first]);
  const letters = /^…\d+$/.test(tail) ? largestThatHolds(before.length, (n) => fits(before.slice(0, n) + tail)) : 0;
  return letters >= STUB_LETTERS ? before.slice(0, letters) + tail : tail;
}

function withoutLeadingSeparators(text: string): string {
  return text.replace(/^[._\-/:\s]+/, "");
}

/** From where on the end of a name fits behind something. */
function endFrom(name: string, before: string, fits: (text: string) => boolean): number {
  return name.length - largestThatHolds(name.length, (n) => fits(before + name.slice(name.length - n)));
}

/** The largest number up to n for which something holds that holds for all smaller ones. */
function largestThatHolds(n: number, holds: (n: number) => boolean): number {
  let lo = 0;
  let hi = n;
  while (lo < hi) {
    const mid = (lo + hi + 1) >> 1;
    if (holds(mid)) lo = mid;
    else hi = mid - 1;
  }
  return lo;
}

/** The parts of a name between dots, slashes, colons and double underscores. Each ends with its separator. */
export function partsOf(name: string): string[] {
  return name.split(/(?<=[./:]|__)(?![./:_])/);
}

/** The words of a name: like its parts, but single underscores, hyphens and spaces separate too. */
export function wordsOf(name: string): string[] {
  return name.split(/(?<=[._\-/:\s])(?![._\-/:\s])/);
}

/** A name without the separators at its end. */
export function trimmed(name: string): string {
  return name.replace(/[._\-/:\s…#]+$/, "") || name;
}

/** What names have in common that differ only in their numbers: "part 7" and "part 12" give "part". */
export function stemOf(name: string): string {
  return trimmed(name.replace(/\d+/g, "…"));
}

/** The same for names that are known: only the numbers that vary among them are left out. */
export function sharedStem(names: readonly string[]): string {
  const numbers = names.map((name) => name.match(/\d+/g) ?? []);
  let count = 0;
  return trimmed(names[0]!.replace(/\d+/g, (digits) => {
    const at = count++;
    return numbers.every((list) => list[at] === digits) ? digits : "…";
  }));
}

/** The first word of a name. */
function firstWord(name: string): string {
  return trimmed(name.slice(0, wordStarts(name)[1]));
}

/** A shared beginning that is shorter than this costs little room, and stays. */
const MIN_DROPPED_PREFIX_LETTERS = 12;

/** The parts with which all names begin, if they are long enough to be left out. */
export function sharedHead(names: readonly string[]): string {
  const parts = names.map(partsOf);
  let count = 0;
  while (parts.length > 1 && parts.every((p) => count < p.length - 1 && p[count] === parts[0]![count])) count++;
  const head = parts[0]?.slice(0, count).join("") ?? "";
  return head.length < MIN_DROPPED_PREFIX_LETTERS ? "" : head;
}

/** The names without what all of them say: a long beginning such as "NFCORE_RNASEQ.", and a serial number such as "_ID0042". */
export function withoutShared(names: readonly string[]): string[] {
  const head = sharedHead(names);
  return withoutSerials(names.map((name) => name.slice(head.length)));
}

/** Drops a last word that all names have, but for its number. A name that would then be like another keeps it. */
function withoutSerials(names: readonly string[]): string[] {
  const split = names.map((name) => /^(.+?)[._\-/:\s…]+([a-z]+)(\d*)$/i.exec(name));
  if (!split.every((s) => s && s[2] === split[0]![2]) || !split.some((s) => s![3])) return [...names];
  return names.map((name, i) => (split.some((s, j) => s![1] === split[i]![1] && names[j] !== name) ? name : split[i]![1]!));
}

/** A first word with so many letters says enough by itself. */
const MIN_TELLING_LETTERS = 8;

/** A long name as the first of these that tells it from the others: its last part, its first words, or its first word and a later one. */
export function abridged(name: string, others: readonly string[], fits: (text: string) => boolean): string {
  const last = partsOf(name).at(-1)!;
  if (last !== name && /[a-z]{3}/i.test(last) && fits(last) && others.every((other) => other === name || partsOf(other).at(-1) !== last)) return last;
  const first = firstWord(name);
  if (first.length >= MIN_TELLING_LETTERS && first !== name && others.every((other) => other === name || firstWord(other) !== first)) return `${first}…`;
  const starts = wordStarts(name);
  const letters = largestThatHolds(starts[3] ?? name.length, (n) => fits(`${trimmed(name.slice(0, n))}…`));
  const head = trimmed(name.slice(0, starts.slice(2).findLast((start) => start <= letters) ?? letters));
  const rivals = others.filter((other) => other !== name && other.startsWith(head));
  const words = (text: string): string[] => text.split(/[._\-/:\s…]+/);
  const own = words(name);
  const at = own.findLastIndex((word) => /[a-z]{3}/i.test(word) && rivals.every((rival) => !words(rival).includes(word)));
  if (rivals.length === 0) return `${head}…`;
  return at < 1 ? name : `${own[0]}…${own[at]}${at < own.length - 1 ? "…" : ""}`;
}

/** The ways to put a name on two lines, with the longest first line first. It breaks between words. */
export function breaksOf(name: string): [string, string][] {
  const places = [...name.matchAll(/[._\-/:\s…]+|[a-z](?=[A-Z])/g)].map((m) => m.index + m[0].length).filter((at) => at < name.length);
  return places.reverse().map((at) => [name.slice(0, at).trimEnd(), name.slice(at)]);
}

/** A name on one line or on two. If it is too long for that, what tells it apart stays. */
export function linesOf(name: string, differs: Difference, fits: (text: string) => boolean): string[] {
  const wrap = (text: string): string[] => {
    if (fits(text)) return [text];
    const at = largestThatHolds(text.length, (n) => fits(text.slice(0, n)));
    return breaksOf(text).find((lines) => lines.every(fits)) ?? [text.slice(0, at), text.slice(at)];
  };
  return wrap(shorten(name, differs, (text) => wrap(text).every(fits)));
}

/** About how wide a label is drawn. Measuring it would give each font another layout. */
export function roughWidth(text: string): number {
  let width = 0;
  for (const c of text) width += /[iljtfrI.:/ ]/.test(c) ? 5 : /[mwMW]|[^ -ɏ]/.test(c) ? 12.2 : /[A-Z]/.test(c) ? 9.2 : 7.9;
  return width;
}
