import { readFileSync } from "node:fs";
import { createSecureContext } from "node:tls";
import { InvalidError, messageOf } from "../errors.js";
import { checkKeys, invalid } from "../values/check.js";
import { type Duration, toMillis } from "../values/duration.js";

/** TLS options for https URLs. Pass certificates and keys as PEM content, not as file paths. */
export interface TlsOptions {
  /** The CA certificates to trust instead of Node's own. Default: the content of the file in HEDDLE_TLS_CA, if that is set. */
  ca?: string | Uint8Array;
  /** The client's certificate, for a proxy that asks for one. */
  cert?: string | Uint8Array;
  /** The private key for `cert`. */
  key?: string | Uint8Array;
  /** The name that the engine's certificate must have. Default: the host of its address. */
  servername?: string;
}

/** How to reach the engines. */
export interface ConnectionOptions {
  /** The URL of an engine, or the URLs of several engines in a cluster. Default: HEDDLE_ENGINE, or else http://127.0.0.1:7400. */
  engine?: string | readonly string[];
  /** The bearer token sent with each request. Default: HEDDLE_TOKEN. */
  token?: string;
  tls?: TlsOptions;
  /**
   * How long a call is retried while no engine responds. Default 30 seconds; 0 disables retries. Unless you set this option,
   * `addNow` and a handler's result reads are retried until the handler's signal aborts, so that an outage does not use up
   * an attempt.
   */
  retryFor?: Duration;
}

/** Checked options with their defaults. They are plain data, so a thread can get a copy. */
export interface ConnectionSettings {
  addresses: string[];
  token: string;
  tls: Partial<Record<keyof TlsOptions, string>>;
  retryForMs: number;
  /** Replaces `retryForMs` for the result reads and additions of a running handler. */
  handlerRetryForMs: number;
}

/** Checks the options, and takes what they leave out from the environment. */
export function connectionSettings(options: ConnectionOptions): ConnectionSettings {
  const engine = options.engine ?? (process.env.HEDDLE_ENGINE || "http://127.0.0.1:7400");
  const field = options.engine === undefined ? "HEDDLE_ENGINE" : "engine";
  const addresses = String(engine).split(",").map((address) => checkedAddress(field, address.trim()));
  const token = String(options.token ?? process.env.HEDDLE_TOKEN ?? "").trim();
  if (/[^ -~]/.test(token)) throw new InvalidError("token: contains a line break or a character that is not ASCII; copy it again");
  const retryForMs = toMillis(options.retryFor ?? "30s", "retryFor");
  const handlerRetryForMs = options.retryFor === undefined ? Infinity : retryForMs;
  return { addresses, token, tls: tlsSettings(options.tls ?? {}), retryForMs, handlerRetryForMs };
}

/** Reports whether a text can be the address of an engine. */
export function isEngineUrl(address: string): boolean {
  return /^https?:\/\/[^?#]+$/i.test(address) && URL.canParse(address);
}

function checkedAddress(field: string, address: string): string {
  if (/^(\w+:\/\/)?[^/]*@/.test(address)) throw new InvalidError(`${field}: the URL must not contain a user or password; use a token`);
  if (!isEngineUrl(address)) throw invalid(field, address, "must be a URL such as http://127.0.0.1:7400");
  return new URL(address).href;
}

function tlsSettings(options: TlsOptions): ConnectionSettings["tls"] {
  checkKeys("tls", options, ["ca", "cert", "key", "servername"]);
  const settings: ConnectionSettings["tls"] = options.servername ? { servername: options.servername } : {};
  const files = { ...options, ca: options.ca ?? caFromEnvironment() };
  for (const field of ["ca", "cert", "key"] as const) {
    const content = files[field];
    if (content === undefined) continue;
    const text = Buffer.from(content).toString().trimStart();
    if (!text.includes("-----BEGIN ")) throw new InvalidError(`tls.${field}: must be the content of a PEM file, and not its path`);
    settings[field] = text;
  }
  try {
    if (settings.cert || settings.key) createSecureContext(settings);
  } catch (error) {
    throw new InvalidError(`tls: the certificate or its key cannot be used: ${messageOf(error)}`);
  }
  return settings;
}

function caFromEnvironment(): Buffer | undefined {
  try {
    return process.env.HEDDLE_TLS_CA ? readFileSync(process.env.HEDDLE_TLS_CA) : undefined;
  } catch (error) {
    throw new InvalidError(`HEDDLE_TLS_CA: ${messageOf(error)}`);
  }
}
