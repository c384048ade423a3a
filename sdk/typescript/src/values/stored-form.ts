// The form in which encoded payloads are stored. docs/codecs.md describes it.
import { CodecError } from "../errors.js";
import { asBuffer, startsWith } from "./bytes.js";

const prefix = '["heddle_codec",';

/** The name of the codec that encrypts. */
export const encryptionName = "aes-gcm";

/** The name of the codec that keeps large values in a store. */
export const largeValuesName = "large-value";

/** Reports whether a payload is in the stored form. A list of words could have the prefix too, so a version must follow. */
export function isEncoded(payload: Uint8Array): boolean {
  return startsWith(payload, prefix) && /\d/.test(String.fromCharCode(payload[prefix.length] ?? 0));
}

/** Returns the stored form of a value that these codecs have encoded. */
export function wrap(names: readonly string[], value: Uint8Array): Uint8Array {
  return Buffer.from(`${prefix}1,${JSON.stringify(names)},"${asBuffer(value).toString("base64")}"]`);
}

/** Is the reverse of {@link wrap}. */
export function unwrap(stored: Uint8Array): { names: string[]; value: Uint8Array } {
  try {
    const [, version, names, value] = JSON.parse(asBuffer(stored).toString()) as unknown[];
    if (version === 1 && Array.isArray(names) && typeof value === "string") {
      return { names: names.map(String), value: Buffer.from(value, "base64") };
    }
  } catch {
    // It is not JSON, which the error below covers.
  }
  throw new CodecError("codec: a payload is damaged, or was encoded by a newer release");
}

/** Returns the error for a payload that needs a codec which the client lacks. */
export function missingCodec(name: string): CodecError {
  const need = name === encryptionName ? "is encrypted, and this program has no keys" : `needs the codec "${name.slice(0, 64)}"`;
  return new CodecError(`codec: a payload ${need}; set the codecs option of createClient`);
}

/** Throws a CodecError if a payload is still encoded. */
export function checkDecoded(payload: Uint8Array): void {
  const name = isEncoded(payload) ? unwrap(payload).names.at(-1) : undefined;
  if (name !== undefined) throw missingCodec(name);
}
