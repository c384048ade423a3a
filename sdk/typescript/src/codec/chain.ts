import { clone, type DescMessage, type MessageShape } from "@bufbuild/protobuf";
import { CodecError, InvalidError, messageOf } from "../errors.js";
import { asBuffer } from "../values/bytes.js";
import { invalid } from "../values/check.js";
import { encryptionName, isEncoded, largeValuesName, missingCodec, unwrap, wrap } from "../values/stored-form.js";
import { transformPayloads } from "./fields.js";

/**
 * Encodes payloads before they are sent to the engine, and decodes them when they are read, for example to encrypt them.
 * Errors that a codec throws are stored and logged unencrypted.
 */
export interface Codec {
  /**
   * The codec's name: 1 to 64 letters, digits or characters from "._/-". It is stored with each payload, so it must never
   * change.
   */
  readonly name: string;
  /** Returns the encoded value, or undefined to leave the value unchanged. Equal values should encode to equal bytes. */
  encode(value: Uint8Array): Uint8Array | undefined | Promise<Uint8Array | undefined>;
  /** Decodes the output of `encode`, and returns the original value. */
  decode(encoded: Uint8Array): Uint8Array | Promise<Uint8Array>;
  /**
   * Returns 16 bytes that replace the argument hash in a `uniqueByArgs` key, so that the key cannot be used to confirm a
   * guess of the arguments.
   */
  hashUniqueKey?(key: string): Uint8Array | undefined;
}

/** The codecs of a client, in the order in which they encode. */
export class CodecChain {
  readonly #codecs = new Map<string, Codec>();

  constructor(codecs: readonly Codec[] = []) {
    if (!Array.isArray(codecs as unknown)) throw new InvalidError("codecs: must be an array");
    for (const [i, codec] of codecs.entries()) {
      if (typeof codec?.encode !== "function" || typeof codec.decode !== "function") {
        throw new InvalidError(`codecs[${i}]: must have a name, and the methods encode and decode`);
      }
      if (!/^[\w./-]{1,64}$/.test(codec.name ?? "")) {
        throw invalid(`codecs[${i}].name`, codec.name, "must be 1 to 64 letters, digits or characters from ._/-");
      }
      if (this.#codecs.has(codec.name)) throw invalid(`codecs[${i}].name`, codec.name, "another codec has the same name; list each codec once");
      if (codec.name === encryptionName && this.#codecs.has(largeValuesName)) {
        throw new InvalidError(`codecs[${i}]: large values would be stored unencrypted; list encryption before largeValues`);
      }
      this.#codecs.set(codec.name, codec);
    }
  }

  /** There are no codecs, so encoding changes nothing. */
  get isEmpty(): boolean {
    return this.#codecs.size === 0;
  }

  /** Returns the stored form of a payload. One that only looks encoded is wrapped too, so that nobody can have it decrypted. */
  async encode(value: Uint8Array): Promise<Uint8Array> {
    if (this.isEmpty || value.length === 0) return value;
    const names: string[] = [];
    for (const codec of this.#codecs.values()) {
      const encoded = await callCodec(codec, "encode", value);
      if (encoded) {
        value = encoded;
        names.push(codec.name);
      }
    }
    return names.length > 0 || isEncoded(value) ? wrap(names, value) : value;
  }

  /** Returns the plain form of a stored payload, which may be plain already. */
  async decode(stored: Uint8Array): Promise<Uint8Array> {
    if (!isEncoded(stored)) return stored;
    let { names, value } = unwrap(stored);
    for (const name of names.toReversed()) {
      const codec = this.#codecs.get(name);
      if (!codec) throw missingCodec(name);
      value = (await callCodec(codec, "decode", value)) ?? new Uint8Array();
    }
    if (value.length === 0) throw new CodecError(`codec: the codecs ${JSON.stringify(names)} decoded a payload to an empty value`);
    return value;
  }

  /** Returns a message whose payloads are encoded. It does not change the original. */
  async encodeMessage<D extends DescMessage>(schema: D, message: MessageShape<D>): Promise<MessageShape<D>> {
    if (this.isEmpty) return message;
    const copy = clone(schema, message);
    await transformPayloads(schema, copy, (value) => this.encode(value));
    return copy;
  }

  /** Decodes the payloads of a message in place, and returns it. */
  async decodeMessage<D extends DescMessage>(schema: D, message: MessageShape<D>): Promise<MessageShape<D>> {
    await transformPayloads(schema, message, (stored) => this.decode(stored));
    return message;
  }

  /** Returns the stored form of a key of `uniqueByArgs`. It returns a key of any other shape as it is. */
  uniqueKey(key: string): string {
    for (const codec of this.#codecs.values()) {
      const hash = codec.hashUniqueKey?.(key);
      if (hash) return key.replace(/:[0-9a-f]{32}$/, `:${asBuffer(hash).toString("hex", 0, 16)}`);
    }
    return key;
  }
}

// Only the text of a codec's error is kept. Otherwise a noRetry from the user's store could end a job.
async function callCodec(codec: Codec, method: "encode" | "decode", value: Uint8Array): Promise<Uint8Array | undefined> {
  try {
    const result = (await codec[method](value)) ?? undefined;
    if (result !== undefined && !ArrayBuffer.isView(result)) throw new TypeError("it must return a Uint8Array");
    return result;
  } catch (error) {
    throw new CodecError(`codec: ${codec.name} cannot ${method} a payload: ${messageOf(error)}`);
  }
}
