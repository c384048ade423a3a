// Calls of the engine's Connect services: JSON over fetch, server streams in
// Connect's envelopes.
import { thisInstant } from "./clock.ts";
import { withoutCommand } from "./errtext.ts";
import type { Methods } from "./gen/api.ts";
import { changingMethods } from "./tables.ts";
import { uuidv7 } from "./uuid.ts";

export type Method = keyof Methods;
export type Unary = { [M in Method]: Methods[M]["stream"] extends false ? M : never }[Method];
export type Stream = { [M in Method]: Methods[M]["stream"] extends true ? M : never }[Method];
export type Request<M extends Method> = Methods[M]["request"];
export type Response<M extends Method> = Methods[M]["response"];

/** Code of a Connect error, or "offline" when no engine answered. */
export type Code =
  | "canceled" | "unknown" | "invalid_argument" | "deadline_exceeded" | "not_found" | "already_exists"
  | "permission_denied" | "resource_exhausted" | "failed_precondition" | "aborted" | "out_of_range"
  | "unimplemented" | "internal" | "unavailable" | "data_loss" | "unauthenticated" | "offline";

export class RpcError extends Error {
  readonly code: Code;
  /** The further names with which the engine would accept a refused repair. */
  despite: string[] = [];
  /** Whether the request may have changed something all the same. */
  isInDoubt = false;
  constructor(code: Code, message: string) {
    super(message);
    this.name = "RpcError";
    this.code = code;
  }
}

/** Where the page is mounted, with a slash at its end: index.html says it. */
export const base = typeof document === "undefined" ? "/" : new URL(".", document.baseURI).pathname;

let unauthenticated = (): void => {};

/** Sets what happens when the engine asks for a login. */
export function onUnauthenticated(f: () => void): void {
  unauthenticated = f;
}

/** Whether an error only says that the caller itself gave up. */
export function isAbort(e: unknown): boolean {
  return e instanceof DOMException && e.name === "AbortError";
}

/** What to tell a person about an error. */
export function explain(e: unknown): string {
  if (!(e instanceof RpcError)) return e instanceof Error ? e.message : String(e);
  return e.isInDoubt ? `The request may have taken effect, so check before you repeat it: ${e.message}` : withoutCommand(e.message);
}

/** These lists leave out what Heddle makes for itself, such as the flows of locks, unless a request says otherwise. */
const listsWithoutInternals: readonly Unary[] = ["JobService/List", "WorkflowService/List", "FlowService/Standings"];

/** Calls a method, for example call("JobService/Get", { id }). */
export async function call<M extends Unary>(method: M, request: Request<M>, signal?: AbortSignal): Promise<Response<M>> {
  const sent = listsWithoutInternals.includes(method) ? { hideInternals: true, ...request } : request;
  let isRefused = false;
  try {
    const answer = await post(method, "application/json", JSON.stringify(sent), signal);
    const text = await body(answer, signal);
    if (answer.ok) return parseResponse(method, text);
    const error = refusal(answer.status, text);
    error.despite = answer.headers.get("heddle-despite")?.split(",").map(decodeURIComponent) ?? [];
    const isFromEngine = answer.headers.get("content-type") === "application/json";
    isRefused = !answer.headers.has("heddle-doubt") && (answer.status < 499 || (isFromEngine && error.code === "unavailable"));
    throw error;
  } catch (e) {
    if (e instanceof RpcError) e.isInDoubt = !isRefused && changingMethods.includes(method) && !("dryRun" in request);
    throw e;
  }
}

function parseResponse<M extends Unary>(method: M, text: string): Response<M> {
  try {
    return JSON.parse(text) as Response<M>;
  } catch {
    throw new RpcError("unknown", `${method} returned something that is not JSON`);
  }
}

/** The methods that would repeat work if they were called twice, and the field by which the engine recognizes a duplicate. */
const idFields = {
  "JobService/RetryWith": "requestId",
  "OperationService/Start": "id",
  "ScheduleService/Trigger": "workflowId",
  "WorkflowService/Rerun": "requestId",
  "WorkflowService/Retry": "requestId",
} as const;

/** For how long callWithId resends a request, which covers a failover, and for how long it then remembers the request. */
const [RESEND_MS, REMEMBER_MS] = [20_000, 600_000];

/** The requests of callWithId that may have taken effect, by what the user has asked for. */
const unanswered = new Map<string, { sent: object; at: number }>();

/**
 * Gives a request an ID, and resends it once a second if its response is lost. If no response arrives, and the user asks for
 * the same again, the earlier request is sent in its place. So the work is done only once.
 */
export async function callWithId<M extends keyof typeof idFields>(method: M, request: Request<M>): Promise<Response<M>> {
  const [key, began] = [JSON.stringify([method, { ...request, note: "" }]), Date.now()];
  const earlier = unanswered.get(key);
  let isInDoubt = earlier !== undefined && began - earlier.at < REMEMBER_MS;
  const sent = isInDoubt ? earlier!.sent : { ...request, [idFields[method]]: uuidv7(thisInstant()) };
  unanswered.set(key, { sent, at: began });
  for (;;) {
    try {
      const response = await call(method, sent as Request<M>);
      unanswered.delete(key);
      return response;
    } catch (e) {
      if (!(e instanceof RpcError)) throw e;
      const isTransient = e.code === "offline" || e.code === "unavailable";
      isInDoubt = e.isInDoubt ||= isInDoubt && isTransient;
      if (!isTransient || Date.now() - began >= RESEND_MS) {
        if (!isInDoubt) unanswered.delete(key);
        throw e;
      }
      await new Promise((resolve) => setTimeout(resolve, 1000));
    }
  }
}

/** Calls a method that streams its answers. The stream ends when the loop over it ends. */
export async function* stream<M extends Stream>(method: M, request: Request<M>, signal: AbortSignal): AsyncGenerator<Response<M>> {
  const answer = await post(method, "application/connect+json", envelope(JSON.stringify(request)), signal);
  if (!answer.ok || !answer.body) throw refusal(answer.status, await body(answer, signal));
  const reader = answer.body.getReader();
  let buffered = new Uint8Array(0);
  try {
    for (;;) {
      const { done, value } = await reader.read().catch((e: unknown) => {
        throw isAbort(e) || signal.aborted ? e : new RpcError("offline", "the connection was lost");
      });
      if (done) throw new RpcError("offline", "the connection was interrupted");
      buffered = concatBytes(buffered, value);
      for (let size = envelopeLength(buffered); size !== undefined; size = envelopeLength(buffered)) {
        const flags = buffered[0]!;
        const text = new TextDecoder().decode(buffered.subarray(5, size));
        buffered = buffered.slice(size);
        if ((flags & 2) === 0) {
          yield JSON.parse(text) as Response<M>;
          continue;
        }
        const end = JSON.parse(text) as { error?: { code: Code; message?: string } };
        if (end.error) throw failed(end.error.code, end.error.message);
        return;
      }
    }
  } finally {
    await reader.cancel().catch(() => {}); // it may have ended by itself
  }
}

function post(method: Method, type: string, content: BodyInit, signal?: AbortSignal): Promise<globalThis.Response> {
  return fetch(`${base}heddle.v1.${method}`, {
    method: "POST",
    headers: { "content-type": type, "connect-protocol-version": "1" },
    body: content,
    credentials: "same-origin",
    cache: "no-store",
    signal: signal ?? null,
  }).catch((e: unknown) => {
    throw isAbort(e) ? e : new RpcError("offline", "the engine does not respond");
  });
}

function body(answer: globalThis.Response, signal?: AbortSignal): Promise<string> {
  return answer.text().catch((e: unknown) => {
    throw isAbort(e) || signal?.aborted ? e : new RpcError("offline", "the connection was lost");
  });
}

function refusal(status: number, text: string): RpcError {
  try {
    const e = JSON.parse(text) as { code?: Code; message?: string };
    if (e.code) return failed(e.code, e.message);
  } catch {
    // not from the engine: a proxy, for example
  }
  if (status === 401) return failed("unauthenticated", "you need to log in");
  if (status === 403) return failed("permission_denied", "the engine refused this call");
  return new RpcError("unavailable", `the engine or a proxy returned HTTP ${status}`);
}

function failed(code: Code, message?: string): RpcError {
  if (code === "unauthenticated") unauthenticated();
  return new RpcError(code, message || code.replaceAll("_", " "));
}

function envelope(text: string): Uint8Array<ArrayBuffer> {
  const content = new TextEncoder().encode(text);
  const out = new Uint8Array(5 + content.length);
  new DataView(out.buffer).setUint32(1, content.length);
  out.set(content, 5);
  return out;
}

/** Length of the first envelope, undefined if it has not arrived whole. */
function envelopeLength(b: Uint8Array): number | undefined {
  if (b.length < 5) return undefined;
  const size = 5 + new DataView(b.buffer, b.byteOffset).getUint32(1);
  return b.length < size ? undefined : size;
}

function concatBytes(a: Uint8Array<ArrayBuffer>, b: Uint8Array): Uint8Array<ArrayBuffer> {
  const out = new Uint8Array(a.length + b.length);
  out.set(a);
  out.set(b, a.length);
  return out;
}
