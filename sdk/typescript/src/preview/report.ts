import { InvalidError, RefusedError } from "../errors.js";
import { counted, quote } from "../flow/text.js";

/** A way in which new code would affect an open flow. Later releases may add more. */
export type FindingType =
  | "stuck"
  | "stuck if cancelled"
  | "late call"
  | "ends early"
  | "reads zero"
  | "no function"
  | "not played"
  | "split since"
  | "drops field"
  | "undoes other work"
  | "skips work"
  | "changed"
  | "unreached"
  | "unsure if cancelled";

/** Identifies a flow in a {@link Finding}. */
export interface PreviewedFlow {
  /** The ID of the flow's job. */
  id: string;
  /** The unique key of its run, or empty. */
  unique: string;
  /** The flow's path within its run. Empty if the flow was submitted on its own or has no name. */
  path: string;
}

/** One effect that the new code would have on some unfinished flows of one kind. */
export interface Finding {
  kind: string;
  type: FindingType;
  /** A sentence such as: would run the new step "audit", although they are past it */
  text: string;
  /** True if the finding is uncertain, because the preview substituted an empty result for a new call. */
  guess: boolean;
  /** True if the finding was accepted with {@link PreviewReport.accept}. */
  accepted: boolean;
  flows: PreviewedFlow[];
}

/** The number of unfinished flows of one kind, and how many of them have no findings. */
export interface PreviewedKind {
  kind: string;
  flows: number;
  unchanged: number;
}

const shownFindings = 20;
const shownFlows = 2;

/** The result of a preview. Print it for a readable summary, and call {@link PreviewReport.check} in CI. */
export class PreviewReport {
  /** The kinds that have matching unfinished flows, sorted by name. */
  readonly kinds: readonly PreviewedKind[];
  /** The findings, sorted by kind. Within a kind, findings that affect the most flows come first. */
  readonly findings: readonly Finding[];

  /** @internal */
  constructor(kinds: PreviewedKind[], findings: Finding[]) {
    this.kinds = kinds.toSorted((a, b) => a.kind.localeCompare(b.kind));
    this.findings = findings.toSorted((a, b) => a.kind.localeCompare(b.kind) || b.flows.length - a.flows.length);
  }

  /** Marks findings as intended if their text contains one of these strings, such as `new step "audit"`. */
  accept(...texts: string[]): this {
    if (texts.some((text) => text.trim() === "")) {
      throw new InvalidError("preview: an empty string would accept every finding; pass part of the intended finding's text");
    }
    for (const finding of this.findings) finding.accepted ||= texts.some((text) => finding.text.includes(text));
    return this;
  }

  /** Returns the findings for one flow, given its job ID. For a flow submitted on its own, the run ID also works. */
  of(id: string): Finding[] {
    const jobId = id.includes("/") ? id : `${id}/1`;
    return this.findings.filter(({ flows }) => flows.some((flow) => flow.id === jobId));
  }

  /**
   * Throws a RefusedError if the code should not be deployed. It ignores guesses, and findings of type "changed",
   * "unreached" or "unsure if cancelled".
   */
  check(): void {
    const [first, ...others] = this.findings.filter(fails);
    if (!first) return;
    const flows = `${counted(first.flows.length, "open flow")} of kind ${quote(first.kind)}`;
    const more = others.length > 0 ? ` (and ${counted(others.length, "other finding")})` : "";
    throw new RefusedError(`preview: ${flows} ${first.text}${more}; change the code, or pass intended findings to accept()`);
  }

  /** Returns a human-readable report: one line per kind, followed by one line per finding. */
  toString(): string {
    const lines = this.kinds.flatMap(({ kind, flows, unchanged }) => [
      `${kind}: ${counted(flows, "open flow")}; ${unchanged.toLocaleString("en-US")} ${unchanged === 1 ? "goes" : "go"} on unchanged`,
      ...linesOf(this.findings.filter((finding) => finding.kind === kind)),
    ]);
    return lines.join("\n") || "no open flows match, so nothing was checked";
  }

  [Symbol.for("nodejs.util.inspect.custom")](): string {
    return this.toString();
  }
}

function fails({ type, guess, accepted }: Finding): boolean {
  const isHarmless = type === "changed" || type === "unreached" || type === "unsure if cancelled" || (guess && type !== "not played");
  return !isHarmless && !accepted;
}

function linesOf(findings: Finding[]): string[] {
  const countWidth = findings[0]?.flows.length.toLocaleString("en-US").length ?? 0;
  const lines = findings.slice(0, shownFindings).map(({ flows, text, accepted }) => {
    const examples = flows.slice(0, shownFlows).map(nameOf);
    if (flows.length > shownFlows) examples.push("…");
    const count = flows.length.toLocaleString("en-US").padStart(countWidth);
    return `  ${count}  ${text}${accepted ? " (accepted)" : ""}  ${examples.join(", ")}`;
  });
  if (findings.length > shownFindings) lines.push(`  and ${counted(findings.length - shownFindings, "other finding")}`);
  return lines;
}

function nameOf({ id, unique, path }: PreviewedFlow): string {
  if (unique && path) return `${unique}/${path}`;
  return unique && id.endsWith("/1") ? unique : id;
}
