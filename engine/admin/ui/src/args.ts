// The arguments of jobs as people read and write them.

/** JSON with a line for each value. Numbers keep their digits, which JSON.parse would not. */
export function indented(json: string): string {
  let depth = 0;
  const line = (): string => "\n" + "  ".repeat(depth);
  return json.replace(/"(?:[^"\\]|\\.)*"|\s+|\{\s*\}|\[\s*\]|[{}[\],:]/g, (t) => {
    if (t === "{" || t === "[") depth++;
    if (t === "}" || t === "]") depth--;
    if (t === "{" || t === "[" || t === ",") return t + line();
    if (t === "}" || t === "]") return line() + t;
    return t === ":" ? ": " : t.trim();
  });
}

/** The same without blanks between its parts. */
export function compact(json: string): string {
  return json.replace(/("(?:[^"\\]|\\.)*")|\s+/g, "$1");
}

/** What is wrong with arguments; undefined if they are JSON, or empty. */
export function argsFault(text: string): string | undefined {
  try {
    JSON.parse(text.trim() || "null");
    return undefined;
  } catch (e) {
    return `This is not JSON: ${e instanceof Error ? e.message : ""}`;
  }
}

/** A field with a value that is no object or array. The start of arguments may end inside a text. */
const leaf = /"((?:[^"\\]|\\.)*)"\s*:\s*("(?:[^"\\]|\\.)*"?|[^\s,{}[\]"]+)/g;

/**
 * Shortens the arguments of similar jobs to the fields that tell them apart, as in `to: ann@example.com`. The texts may be cut
 * off. A text stays as it is if it has no such field.
 */
export function distinctFields(texts: readonly string[]): string[] {
  const fields = texts.map((text) => [...text.matchAll(leaf)].map(([, name, value]) => `${name}: ${value!.replace(/^"|"$/g, "")}`));
  const isCutAt = (n: number, i: number): boolean => i === fields[n]!.length - 1 && !/[}\]]\s*$/.test(texts[n]!);
  // A value that was cut off counts as the same as the whole one.
  const isShared = (field: string, isCut: boolean): boolean => fields.every((others, n) => others.some((other, i) => {
    return other === field || (isCut && other.startsWith(field)) || (isCutAt(n, i) && field.startsWith(other));
  }));
  return fields.map((own, n) => {
    const differing = own.filter((field, i) => !isShared(field, isCutAt(n, i)));
    return differing.length > 0 ? differing.join(", ") : texts[n]!;
  });
}
