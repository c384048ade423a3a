import type { ClientOptions } from "../client/client.js";
import type { Handler } from "../kinds/kind.js";
import { checkBoolean, checkFields, checkKeys, checkList, checkRequiredText, type Checks, invalid } from "../values/check.js";
import { type Duration, toMillis } from "../values/duration.js";
import { checkHandler, type WorkerOptions } from "../worker/options.js";

/** The settings of a simulated engine. */
export interface TestEngineOptions {
  /** Real handlers and stubs. A later one replaces an earlier one of the same kind. */
  handlers?: readonly Handler[];
  /** The time at which the clock starts. Default: the current time. */
  now?: Date;
  /** Allows stuck flows, and versioned work that waits for newer code. By default, the test call that runs them throws. */
  allowStuck?: boolean;
  /** The names of stored calls that a replay may skip after `release`. By default, skipping a stored call fails the test. */
  allowUnreached?: readonly string[];
  /** How long one attempt may take in real time before the test gets an error. Default 1 minute. */
  handlerTimeout?: Duration;
  /** Options of the test's client. */
  client?: Pick<ClientOptions, "codecs" | "middleware" | "logger" | "schema">;
  /** Options of the test's worker. */
  worker?: Pick<WorkerOptions, "middleware">;
  /** The path of the `heddle` binary. Default: the one in the directory HEDDLE_BIN, or else in @heddle-io/cli, or else on the PATH. */
  program?: string;
}

const checks: Checks<TestEngineOptions> = {
  handlers: checkHandlers,
  now(field, value) {
    // A test runner may have replaced the class Date, so instanceof would not do.
    if (!(Object(value).getTime?.() >= 1000)) throw invalid(field, value, "must be a Date after the start of 1970");
  },
  allowStuck: checkBoolean,
  allowUnreached: (field, value) => checkList(field, value, 10_000, checkRequiredText),
  handlerTimeout(field, value) {
    if (toMillis(value, field) === 0) throw invalid(field, value, "must be longer than 0");
  },
  client: (field, value) => checkKeys(field, value as object, ["codecs", "middleware", "logger", "schema"]),
  worker: (field, value) => checkKeys(field, value as object, ["middleware"]),
  program: (field, value) => checkRequiredText(field, value, Infinity),
};

/** Throws an InvalidError if an option is wrong. */
export function checkOptions(options: TestEngineOptions): void {
  checkFields("options", options, checks);
}

/** Throws an InvalidError unless the value is a list of handlers. */
export function checkHandlers(field: string, value: unknown): void {
  checkList(field, value, 10_000, checkHandler);
}
