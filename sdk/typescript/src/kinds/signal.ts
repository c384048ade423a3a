import type { Client } from "../client/client.js";
import { postMessage, type PostOptions, type Recipient, type RequestOptions, requestReply, sendSignal } from "../client/messages.js";
import { readOneResult } from "../client/results.js";
import type { CallOptions, Run } from "../client/run.js";
import { readerOf, sourceOfHandler, sourceOfRun } from "../client/sources.js";
import type { JobContext } from "../context.js";
import { receiveMessage, type ReceiveOptions } from "../flow/events.js";
import { type Flow, roundOf } from "../flow/flow.js";
import type { Future } from "../flow/future.js";
import { limitedWait, type Wait, type WaitOptions } from "../graph/waits.js";
import type { Job } from "../jobs/job.js";
import { SignalDefinition, type SignalOptions } from "../jobs/signal-definition.js";
import type { Duration } from "../values/duration.js";
import type { Schema } from "../values/schema.js";
import type { Accepted, NameIfKnown, Storable, Stored, Uninferred } from "../values/stored.js";

/** What `f.first` can wait for: the end of a future, a message of a signal, a while, or a time. */
export type FlowEvent = Future | Signal | Duration | Date;

type VersionedOption = Pick<SignalOptions<unknown, unknown>, "versioned">;

/** Declares a type of event that flows and graphs wait for, with the value T. A flow may answer it with a Reply. */
export function signal<T = void, Reply = unknown>(
  name: NameIfKnown<T> & NameIfKnown<Reply>, options?: VersionedOption & { value?: undefined; reply?: undefined },
): Signal<Stored<T>, Stored<Reply>, Storable<T>>;
/** With a schema for the value, a sender passes its input, and the flow gets its output. */
export function signal<T = void, Reply = unknown, In = unknown>(
  name: NameIfKnown<Reply>, options: VersionedOption & { value: Schema<T, In>; reply?: undefined },
): Signal<T, Stored<Reply>, Accepted<T, In>>;
/** With a schema for the reply, a sender gets its output. */
export function signal<T = void, Reply = unknown>(
  name: NameIfKnown<T>, options: VersionedOption & { value?: undefined; reply: Schema<Reply> },
): Signal<Stored<T>, Reply, Storable<T>>;
/** With both schemas, whoever writes a value passes the input, and whoever reads it gets the output. */
export function signal<T = void, Reply = unknown, In = unknown>(
  name: string, options?: SignalOptions<T, Reply, In>,
): Signal<T, Reply, Accepted<T, In>>;
export function signal(name: string, options: SignalOptions<unknown, unknown> = {}): Signal {
  return new Signal(name, options);
}

/** A type of event, such as a payment. Declare one with {@link signal}. T is its value as it arrives, and In what a sender passes. */
export class Signal<T = unknown, Reply = unknown, In = Uninferred<T>> extends SignalDefinition<T, Reply> {
  /** Puts a message into the mailbox of a flow. It throws a RefusedError if the flow has ended. */
  async post(run: Run, value: In, options?: PostOptions): Promise<void> {
    await postMessage({ run }, this.name, this.writeValue(value), options);
  }

  /** Posts to the run that holds a unique key. It throws a NotFoundError if no run does. */
  async postTo(client: Client, key: string, value: In, options?: PostOptions): Promise<void> {
    await postMessage({ client, key }, this.name, this.writeValue(value), options);
  }

  /** Posts to the run that holds the unique key of a flow, and starts the flow if no run does. */
  postOrStart<R>(client: Client, flow: Job<R>, value: In, options?: RequestOptions & { tx?: undefined }): Promise<Run<R>>;
  /** Does the same if a transaction commits. Which run gets the message is not known before that. */
  postOrStart(client: Client, flow: Job, value: In, options: PostOptions): Promise<void>;
  async postOrStart(client: Client, flow: Job, value: In, options?: PostOptions): Promise<Run | void> {
    return postMessage({ client, start: flow }, this.name, this.writeValue(value), options);
  }

  /**
   * Posts a message and waits for the flow's reply. It throws a RejectedError if the flow rejects the message,
   * and a NoResultError if the flow goes on or ends without a reply.
   */
  request(run: Run, value: In, options?: RequestOptions): Promise<Reply> {
    return this.#request({ run }, value, options);
  }

  /** Is {@link postTo}, and waits for the reply as {@link request} does. */
  requestTo(client: Client, key: string, value: In, options?: RequestOptions): Promise<Reply> {
    return this.#request({ client, key }, value, options);
  }

  /** Is {@link postOrStart}, and waits for the reply as {@link request} does. */
  requestOrStart(client: Client, flow: Job, value: In, options?: RequestOptions): Promise<Reply> {
    return this.#request({ client, start: flow }, value, options);
  }

  /** Returns a node for a graph that waits for the signal. Give it a name, by which {@link send} finds it. */
  wait(options?: WaitOptions): Wait {
    return limitedWait({ signal: this.name }, options);
  }

  /** Ends the wait at a path of a graph, now or once it is reached. It returns false if the wait has taken another value. */
  async send(run: Run, path: string, value: In, options?: CallOptions): Promise<boolean> {
    return sendSignal(run, path, this.name, this.writeRepeatable(value), options);
  }

  /** In a handler, returns what was sent to a wait of its workflow. */
  async result(context: JobContext, path: string): Promise<T> {
    return this.readValue(await readOneResult(sourceOfHandler(context), path), readerOf(context));
  }

  /** Returns what was sent to a wait of any run. */
  async resultOf(run: Run, path: string, options?: CallOptions): Promise<T> {
    return this.readValue(await readOneResult(sourceOfRun(run, options), path), readerOf());
  }

  /** In a flow, takes the oldest message from the mailbox, and waits while there is none. One that the schema refuses is rejected. */
  receive(f: Flow): Promise<T>;
  /** Returns undefined if no message comes in time. A message without a value is then returned as true. */
  receive(f: Flow, options: ReceiveOptions): Promise<(T extends void ? true : T) | undefined>;
  receive(f: Flow, options?: ReceiveOptions): Promise<unknown> {
    return receiveMessage(roundOf(f), this, options);
  }

  async #request(to: Recipient, value: In, options: RequestOptions | undefined): Promise<Reply> {
    const reply = await requestReply(to, this.name, this.writeValue(value), options);
    return this.readReply(reply);
  }
}
