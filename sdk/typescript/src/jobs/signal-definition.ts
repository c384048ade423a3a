import type { Decliner } from "../scope.js";
import { checkFields, checkRequiredText } from "../values/check.js";
import { differences } from "../values/fields.js";
import { decodeValue } from "../values/json.js";
import { decodeResult } from "../values/result.js";
import {
  checkSchema, readPayload, type Schema, settleResult, warnOfUnstableField, withoutDefaults, writeValue, type Written,
} from "../values/schema.js";
import { checkVersioned, stripUnknownFields, Versioning } from "./versioning.js";

/** The declaration of a signal. */
export interface SignalOptions<T, Reply, In = unknown> {
  /** Checks the value where it is sent, and where it is received. */
  value?: Schema<T, In>;
  /** Checks a flow's reply where it is read. */
  reply?: Schema<Reply>;
  /**
   * Makes a worker leave a message to newer code if the schema `value` refuses it or lacks one of its fields. The message stays in the
   * mailbox, and its flow waits. List the fields that you have removed, or use `[]`. Do not version payloads that you read only in part.
   */
  versioned?: readonly string[];
}

/** The name and the validators of a signal. Whatever `signal` has returned is one. */
export abstract class SignalDefinition<T = unknown, Reply = unknown> {
  /** Is stored with every message and wait, so do not change it while there are some. */
  readonly name: string;
  /** @internal It is undefined unless the signal is versioned. */
  readonly versioning: Versioning | undefined;
  readonly #schemas: SignalOptions<T, Reply>;

  /** @internal */
  constructor(name: string, options: SignalOptions<T, Reply>) {
    checkRequiredText("signal", name);
    checkFields(`signal "${name}"`, options, { value: checkSchema, reply: checkSchema, versioned: checkVersioned });
    this.name = name;
    this.versioning = options.versioned && new Versioning(options.versioned);
    this.#schemas = options;
  }

  /** @internal */
  get valueSchema(): Schema<T> | undefined {
    return this.#schemas.value;
  }

  /** @internal Returns the value in a plain payload. */
  readValue(payload: Uint8Array, reader?: Decliner): T {
    const what = `value of signal "${this.name}"`;
    if (this.versioning && reader) return this.versioning.readInAttempt(reader, this.#schemas.value, payload, `the ${what}`);
    return readPayload(this.#schemas.value, payload, what);
  }

  /** @internal Returns the plain payload for a value. */
  writeValue(value: unknown): Uint8Array {
    return this.#write(value).payload;
  }

  /** @internal Returns what to send to a wait. It has no defaults, because the engine knows a repeated signal only by its value. */
  writeRepeatable(value: unknown): Written {
    const what = `value of signal "${this.name}"`;
    const written = this.#write(value);
    if (written.defaults.length === 0) return written;
    const [unstable] = differences(decodeValue(written.payload), decodeValue(this.writeValue(value)));
    if (unstable !== undefined) warnOfUnstableField(what, unstable);
    return { payload: withoutDefaults(written), given: written.given, defaults: [] };
  }

  /** @internal Returns what to store for the plain payload of a reply, with the defaults of its schema. */
  withReplyDefaults(payload: Uint8Array): Uint8Array {
    return settleResult(this.#schemas.reply, payload, `reply to signal "${this.name}"`);
  }

  /** @internal Returns the reply in a plain payload. */
  readReply(payload: Uint8Array): Reply {
    const what = `reply to signal "${this.name}"`;
    this.versioning?.checkTransforms(this.#schemas.reply, payload, what);
    return readPayload(this.#schemas.reply, payload, what, decodeResult);
  }

  #write(value: unknown): Written {
    const what = `value of signal "${this.name}"`;
    const written = writeValue(this.#schemas.value, value, what);
    this.versioning?.checkTransforms(this.#schemas.value, written.payload, what);
    return { ...written, payload: stripUnknownFields(this.versioning, this.#schemas.value, written.payload) };
  }
}
