import { InvalidError, withLocation } from "../errors.js";
import { invalid } from "./check.js";
import { decodeValue, encodeValue } from "./json.js";

/** A validator that implements Standard Schema, as those of Zod, Valibot and ArkType do. It must be synchronous. */
export interface Schema<T> {
  readonly "~standard": {
    readonly version: 1;
    readonly validate: (value: unknown) => Verdict<unknown> | Promise<Verdict<unknown>>;
    readonly types?: { readonly output: T } | undefined;
  };
}

type Verdict<T> = { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

const maxIssuesShown = 5;

/** Throws unless an option is a validator or undefined. */
export function checkSchema(field: string, schema: unknown): void {
  if (schema !== undefined && typeof (schema as Partial<Schema<unknown>> | null)?.["~standard"]?.validate !== "function") {
    throw invalid(field, schema, "must be a Standard Schema validator, such as z.string()");
  }
}

/** Returns what a schema makes of a value, or the value itself if there is no schema. `what` names it in errors. */
export function validate<T>(schema: Schema<T> | undefined, value: unknown, what: string): T {
  if (!schema) return value as T;
  const verdict = schema["~standard"].validate(value);
  if ("then" in verdict) {
    verdict.catch(() => {}); // Nobody waits for it, so a rejection would end the process.
    throw new InvalidError(`${what}: the schema is asynchronous, or has thrown; move such checks into the handler`);
  }
  if (verdict.issues) throw new InvalidError(`${what}: ${verdict.issues.slice(0, maxIssuesShown).map(describeIssue).join("; ")}`);
  return verdict.value as T;
}

function describeIssue(issue: Issue): string {
  const path = issue.path?.map((part) => String(typeof part === "object" ? part.key : part)).join(".");
  return path ? `${path}: ${issue.message}` : issue.message;
}

/** Returns the value of a payload, as its schema makes it. */
export function readPayload<T>(schema: Schema<T> | undefined, payload: Uint8Array, what: string, decode = decodeValue): T {
  return validate(schema, withLocation(what, () => decode(payload)), what);
}

/** Returns the payload for a value. The schema checks it after JSON, since that is what its reader will get. */
export function writePayload<T>(schema: Schema<T> | undefined, value: T, what: string): Uint8Array {
  const payload = withLocation(what, () => encodeValue(value));
  if (schema) readPayload(schema, payload, what);
  return payload;
}
