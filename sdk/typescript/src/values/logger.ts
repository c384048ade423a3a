import { invalid } from "./check.js";

/** The logger interface that the SDK writes to. Both `console` and pino loggers implement it. */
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

/** Returns a logger whose methods all call `write`. */
export function loggerOf(write: (level: keyof Logger, message: string, fields?: Record<string, unknown>) => void): Logger {
  const methodFor = (level: keyof Logger) => write.bind(undefined, level);
  return { debug: methodFor("debug"), info: methodFor("info"), warn: methodFor("warn"), error: methodFor("error") };
}

/** Wraps a logger of pino, which takes the fields first and would drop those after the message. It returns any other as it is. */
export function adaptPino(logger: Logger): Logger {
  if (!(Symbol.for("pino.serializers") in logger)) return logger;
  const pino = logger as unknown as Record<keyof Logger, (fields: object, message: string) => void>;
  return loggerOf((level, message, fields = {}) => pino[level](fields, message));
}
