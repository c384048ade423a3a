import { inspect } from "node:util";
import { messageOf } from "../errors.js";
import { type Logger, loggerOf } from "../values/logger.js";
import { whileLogging } from "../values/stand-in.js";
import { performance } from "../values/timers.js";

type Fields = Record<string, unknown>;

// The engine numbers levels as Go's log/slog does.
const levelNumbers = { debug: -4, info: 0, warn: 4, error: 8 };

/** Returns a logger that never throws, so that a broken log cannot keep a job from being reported. */
export function guardedLogger(logger: Logger): Logger {
  return loggerOf((level, message, fields) => {
    try {
      if (fields) logger[level](message, fields);
      else logger[level](message);
    } catch (error) {
      process.emitWarning(`the logger of a Heddle worker threw an error: ${messageOf(error)}`);
    }
  });
}

/** Returns the logger of a handler. It adds the job's fields to each line for the worker's log, and passes its text to `store`. */
export function jobLogger(base: Logger, jobFields: Fields, store?: (level: number, text: string) => void): Logger {
  function write(level: keyof Logger, message: string, given: unknown): void {
    const fields = asFields(given);
    base[level](message, { ...jobFields, ...fields });
    if (level === "debug" || !store) return;
    const pairs = Object.entries(fields).map(([name, value]) => `${name}=${fieldText(value)}`);
    store(levelNumbers[level], [messageOf(message), ...pairs].join(" "));
  }
  return loggerOf((level, message, given) => whileLogging(() => write(level, message, given)));
}

// People who are used to the console also pass an error or a number.
function asFields(given: unknown): Fields {
  if (given instanceof Error) return { error: given };
  return given === undefined || typeof given === "object" ? { ...given } : { value: given };
}

// JSON comes first, because a class that holds a secret usually hides it in toJSON.
function fieldText(value: unknown): string {
  if (value instanceof Error) return JSON.stringify(messageOf(value));
  if (typeof value === "string" && /^[^\s"=\p{C}]+$/u.test(value)) return value;
  if (typeof value !== "object" && typeof value !== "string") return String(value);
  try {
    return JSON.stringify(value, (_, each: unknown) => (typeof each === "bigint" ? String(each) : each));
  } catch {
    return inspect(value, { depth: -1 });
  }
}

const linesPerPeriod = 10;
const periodMs = 60_000;

/** Writes a few lines a minute for each message and kind of job, and counts the rest. */
export class ThrottledLog {
  readonly #logger: Logger;
  readonly #periods = new Map<string, { endsAt: number; lines: number }>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  write(level: keyof Logger, message: string, fields: Fields): void {
    const topic = `${message} ${fields.kind}`;
    let period = this.#periods.get(topic);
    if (!period || period.endsAt < performance.now()) {
      if (period && period.lines > linesPerPeriod) fields = { ...fields, notLoggedBefore: period.lines - linesPerPeriod };
      period = { endsAt: performance.now() + periodMs, lines: 0 };
      this.#periods.set(topic, period);
    }
    period.lines++;
    if (period.lines <= linesPerPeriod) this.#logger[level](message, fields);
  }
}
