// The rules that turn what a handler has thrown into the end of its attempt.
import { ConnectError } from "@connectrpc/connect";
import { controlOf, DeclinedError } from "../control.js";
import { CancelledError, causesOf, CodecError, codesOf, declinedCode, DismissibleError, messageOf, ShutdownError, TimeoutError } from "../errors.js";
import { Ending } from "../gen/heddle/v1/worker_pb.js";

/** How an attempt has ended, in the terms of its report. */
export interface End {
  ending: Ending;
  error?: string;
  codes?: string[];
  delayMs?: number;
  throttled?: string;
}

/** Returns the end of a handler that has thrown. `abortReason` is why it had been told to stop, if it had. */
export function classify(thrown: unknown, abortReason: Error | undefined): End {
  const control = controlOf(thrown);
  const end = { error: describeError(thrown), codes: [...codesOf(new AggregateError([thrown, abortReason])), ...attemptCodesOf(thrown)] };
  const isFailure = !control || control.ending === Ending.FAILED;
  if (abortReason instanceof CancelledError) return { ...end, ending: Ending.CANCELLED };
  if (abortReason instanceof ShutdownError && isFailure) return { ...end, ending: Ending.RELEASED };
  if (control instanceof DeclinedError) return { ending: control.ending, error: control.message, codes: [declinedCode] };
  if (control) return { ...end, ending: control.ending, delayMs: control.delayMs, throttled: control.throttled };
  if (!(abortReason instanceof TimeoutError)) return { ...end, ending: Ending.FAILED };
  if (!end.error.includes(abortReason.message)) end.error = `${abortReason.message}: ${end.error}`;
  return { ...end, ending: Ending.TIMEOUT };
}

/** Returns the codes that describe only this attempt, and that its callers do not inherit. */
function attemptCodesOf(thrown: unknown): Set<string> {
  const codes = new Set<string>();
  for (const cause of causesOf(thrown)) {
    if (cause instanceof CodecError) codes.add("heddle.codec");
    if (cause instanceof DismissibleError) codes.add(cause.code);
  }
  return codes;
}

/** Reports whether the worker has left the work to newer code. */
export function isDeclined({ codes }: End): boolean {
  return codes?.includes(declinedCode) ?? false;
}

/** Reports whether an attempt has failed or timed out. One that was given back, snoozed, declined or cancelled has not. */
export function hasFailed(end: End): boolean {
  if (isDeclined(end)) return false;
  const { ending } = end;
  return ending === Ending.FAILED || ending === Ending.FAILED_NO_RETRY || ending === Ending.TIMEOUT;
}

/** Returns the text of an error with those of its causes, since a text such as "fetch failed" says nothing without them. */
export function describeError(thrown: unknown): string {
  const texts = causesOf(thrown).map((each) => (each instanceof ConnectError && each !== thrown ? each.rawMessage : messageOf(each)));
  const text = texts.reduce((outer, cause) => (outer.includes(cause) ? outer : `${outer}: ${cause}`));
  // These usually are mistakes in the code, and their texts do not say where.
  const isBug = thrown instanceof TypeError || thrown instanceof ReferenceError || thrown instanceof RangeError;
  return isBug ? [`${thrown.name}: ${text}`, ...(String(thrown.stack).match(/^ +at .*/gm) ?? [])].join("\n") : text;
}

/** Returns a text in a form that Postgres can store. If it has too many bytes, it is cut between two characters. */
export function storableText(text: string, maxBytes: number): string {
  const mark = " (cut)";
  const clean = text.slice(0, maxBytes + 1).toWellFormed().replaceAll("\0", "\uFFFD");
  if (Buffer.byteLength(clean) <= maxBytes) return clean;
  return clean.slice(0, new TextEncoder().encodeInto(clean, new Uint8Array(maxBytes - mark.length)).read) + mark;
}
