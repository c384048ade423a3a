import { invalid } from "./check.js";

/** Where the package writes its log. `console` is one. */
export interface Logger {
  debug(message: string, fields?: Record<string, unknown>): void;
  info(message: string, fields?: Record<string, unknown>): void;
  warn(message: string, fields?: Record<string, unknown>): void;
  error(message: string, fields?: Record<string, unknown>): void;
}

function writerFor(level: string): Logger["info"] {
  return (message, fields) => console.error("%s", `${new Date().toISOString()} ${level} ${message}`, ...(fields ? [fields] : []));
}

/** Writes to standard error, and leaves out the level debug. */
export const defaultLogger: Logger = { debug() {}, info: writerFor("INFO"), warn: writerFor("WARN"), error: writerFor("ERROR") };

/** Throws unless a value has the methods of a logger. */
export function checkLogger(field: string, value: unknown): void {
  const levels = Object.keys(defaultLogger);
  const lacksOne = levels.some((level) => typeof Object(value)[level] !== "function");
  if (lacksOne) throw invalid(field, value, `must have the methods ${levels.join(", ")}`);
}
