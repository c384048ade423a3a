import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { messageOf } from "../errors.js";
import type { NodeSpec } from "../gen/heddle/v1/common_pb.js";
import {
  type Awaited,
  AwaitedSchema,
  type CallNodes,
  CallNodesSchema,
  CallType,
  PlacesSchema,
  type Reply,
  RoundSchema,
  type Round as Write,
} from "../gen/heddle/v1/flow_pb.js";
import type { StoredRound } from "../gen/heddle/v1/worker_pb.js";
import { encodeValue } from "../values/json.js";
import { lostResult } from "../values/result.js";
import { maxEvents } from "./bounds.js";
import { isSince } from "./branches-taken.js";
import type { Call } from "./call.js";
import { ExitSignal, interrupted, stuck, type Wakers } from "./exit.js";
import type { Ledger } from "./ledger.js";
import { describeChangeSinceStart } from "./missed.js";
import type { Undos } from "./undos.js";

/** A write is closed once it has about this many bytes. */
const maxWriteBytes = 512 << 10;
/** What a node counts as, apart from its payload. 2,000 nodes fill a write. */
const bytesPerNode = maxWriteBytes / 2000;

const emptyWrite: Write = { ...create(RoundSchema), undos: undefined, awaited: undefined };

/** The write that stores the answer of a step, while the round holds that back. */
interface HeldAnswer {
  write: Write;
  onStored: () => void;
  /** Returns what the flow owes with the undo functions that directly follow the step, if that is more than before. */
  undosSince: () => Write["undos"];
  /** The function has done something that must not share its write. */
  isReleased?: boolean;
}

// What the writer needs of the round.
interface RoundOfWriter extends Ledger {
  readonly undos: Undos;
}

/** Gathers what a round changes, and stores it. Only the driver sends, so there is one request at a time. */
export class Writer {
  /** The value that the function has published. It is encoded with each write. */
  published: unknown;
  /** The answer to the last write says that the flow is paused. */
  isPaused = false;
  /** How often the flow has written. The engine refuses a write with another count. */
  writes: number;

  /** The signals whose mailboxes the pending waits have found empty. */
  readonly emptySignals = new Set<string>();

  readonly #calls = new Set<Call>();
  readonly #nodes: CallNodes[] = [];
  readonly #replies: Reply[] = [];
  readonly #abandoned: number[] = [];
  #bytes = 0;
  #publishedSum: Uint8Array;
  /** The requests that are sent once the function is at rest. Its calls are synchronous, and cannot wait for the engine. */
  readonly #backlog: (() => Promise<void>)[] = [];
  #held?: HeldAnswer;

  constructor(private readonly round: RoundOfWriter) {
    this.writes = round.state.writes;
    this.#publishedSum = round.state.publishedSum;
  }

  addCall(call: Call): void {
    if (!this.#calls.has(call) && call.data.node === 0) this.#bytes += call.data.result.length;
    this.#calls.add(call);
  }

  /** Keeps a new call out of the writes until it is changed again. It has to be the last one. */
  holdBack(call: Call): void {
    this.#calls.delete(call);
  }

  /** Adds the node of a call or, with `into`, more members of its batch. */
  addNodes(call: Call, nodes: NodeSpec[], bytes: number, into?: number): void {
    this.addCall(call);
    call.nodePending ||= into === undefined;
    this.#nodes.push(create(CallNodesSchema, { place: call.place, graph: { nodes }, into }));
    this.#bytes += bytes + bytesPerNode * nodes.length;
  }

  /** Gives up a batch that was never filled. */
  abandon(node: number): void {
    this.#abandoned.push(node);
  }

  addReply(reply: Reply): void {
    this.#replies.push(reply);
    this.#bytes += reply.value.length + reply.error.length;
  }

  /** Counts more bytes, and queues the pending changes as a write of their own if they have become large. */
  closeIfLarge(addedBytes = 0): void {
    this.#bytes += addedBytes;
    if (this.#bytes >= maxWriteBytes) this.#close();
  }

  #close(): void {
    this.allowHeldAnswerWrite();
    const write = this.#takeChanges();
    if (!isEmpty(write)) this.#backlog.push(() => this.#sendAndGoOn(write));
  }

  /** Cancels the nodes of open calls, once the pending changes are stored. */
  cancel(calls: Call[]): void {
    const uncancelled = calls.filter((call) => !call.data.cancelRequested);
    if (uncancelled.length === 0) return;
    this.round.branches.checkMayAct();
    for (const call of uncancelled) call.set({ cancelRequested: true });
    this.#close();
    this.#backlog.push(async () => {
      try {
        await this.round.host.cancelCalls(uncancelled.map((call) => call.data.node));
      } catch (error) {
        throw interrupted("cancel calls of the flow", error);
      }
    });
  }

  get hasBacklog(): boolean {
    return this.#backlog.length > 0 || this.#held?.isReleased === true;
  }

  async sendBacklog(): Promise<void> {
    if (this.#held?.isReleased) await this.storeHeldAnswer();
    for (const send of this.#backlog.splice(0)) await send();
  }

  /** Stores the pending changes, if there are any. It throws if the round must not go on. */
  async write(onStored?: () => void): Promise<void> {
    const write = await this.#takeAll();
    const held = this.#addHeldAnswer(write);
    if (isEmpty(write)) return;
    await this.#sendAndGoOn(write, () => {
      this.#held = undefined; // Until now, the engine could have refused the rest of the write.
      held?.onStored();
      onStored?.();
    });
  }

  /** Writes even without changes, because only the answer to a write tells of a cancel or a pause. */
  async checkIn(): Promise<void> {
    await this.#sendAndGoOn({ ...emptyWrite });
  }

  /**
   * Is `write` for the answer of a step. If nothing else has changed, it holds that back for the write that begins the
   * next step, or for the report of a success. That saves the commit which storing each step first would cost.
   */
  async holdAnswer(onStored: () => void): Promise<void> {
    const write = await this.#takeAll();
    if (write.calls.length === 1 && isEmpty({ ...write, calls: [] })) this.#held = { write, onStored, undosSince: this.round.undos.changeBeforeNextCall() };
    else await this.#sendAndGoOn(write, onStored);
  }

  get holdsAnswer(): boolean {
    return this.#held !== undefined;
  }

  /** The report of a success would store the held answer and no other call. A failure in its place can then store the same. */
  get reportCanCarryAnswer(): boolean {
    return this.holdsAnswer && !this.hasBacklog && this.#calls.size === 0 && !this.round.calls.some((call) => call.isRunning);
  }

  /** Lets the held answer be stored before what the function is about to do. The round then learns of a cancel in time. */
  allowHeldAnswerWrite(): void {
    if (this.#held) this.#held.isReleased = true;
  }

  /** Stores the held answer, and no other call. It throws if the round must not go on. */
  async storeHeldAnswer(): Promise<void> {
    const held = this.#held;
    this.#held = undefined;
    if (held) await this.#sendAndGoOn(held.write, held.onStored, held.undosSince);
  }

  #addHeldAnswer(write: Write): HeldAnswer | undefined {
    const unchanged = this.#held?.write.calls.filter((step) => !write.calls.some(({ place }) => place === step.place));
    if (unchanged) write.calls.unshift(...unchanged);
    return this.#held;
  }

  /** Sends the backlog, and returns the other pending changes. */
  async #takeAll(): Promise<Write> {
    if (this.hasBacklog) await this.sendBacklog();
    const write = this.#takeChanges();
    if (this.published !== undefined) write.published = await this.#changedState();
    return write;
  }

  /** Updates one stored call. It leaves out the other pending changes, which may come from faulty code. */
  async writeOnly(call: Call): Promise<void> {
    this.#calls.delete(call);
    await this.#send({ ...emptyWrite, calls: [call.toStore()] });
  }

  /** Returns the last write of the round, which goes with its report. */
  async takeLast(wakers?: Wakers): Promise<Write> {
    const write = await this.#takeAll();
    this.#addHeldAnswer(write);
    this.#held = undefined;
    await this.#complete(write);
    write.unreached = this.#changedUnreached();
    this.#warnOfUnreached(write.unreached?.places ?? []);
    write.awaited = wakers && awaitedOf(wakers);
    return write;
  }

  #takeChanges(): Write {
    const calls = Array.from(this.#calls, (call) => call.toStore());
    this.#calls.clear();
    this.emptySignals.clear();
    this.#bytes = 0;
    return {
      ...emptyWrite,
      calls,
      nodes: this.#nodes.splice(0),
      replies: this.#replies.splice(0),
      abandoned: this.#abandoned.splice(0),
      undos: this.round.undos.takeChange(),
      // Once the compensation has started, later rounds need the list, even if this one is lost before its report.
      unreached: calls.some(isUndoMarker) ? this.#changedUnreached() : undefined,
    };
  }

  /** Adds what is only known once the writes before this one are stored. */
  async #complete(write: Write): Promise<void> {
    const { calls, state, host } = this.round;
    write.writes = this.writes;
    write.stopping = state.stopping;
    for (const call of write.calls) call.node = calls[call.place]?.data.node ?? 0;
    for (const reply of write.replies) {
      const size = await host.storedBytes(reply.value);
      if (size > state.maxBody) reply.value = lostResult(`the reply has ${size} bytes, which is more than the engine allows`);
    }
  }

  async #send(write: Write): Promise<StoredRound> {
    this.round.branches.checkMayAct();
    let stored: StoredRound;
    try {
      await this.#complete(write);
      stored = await this.round.host.storeCalls(write);
    } catch (error) {
      throw interrupted("store the calls of the flow", error);
    }
    if (stored.outdated) throw new ExitSignal({ type: "rerun" });
    this.writes++;
    this.isPaused = stored.paused;
    for (const [place, node] of Object.entries(stored.nodes)) {
      const call = this.round.calls[Number(place)];
      if (!call) continue;
      call.set({ node });
      call.nodePending = false;
    }
    this.round.advanceClock();
    return stored;
  }

  async #sendAndGoOn(write: Write, onStored?: () => void, undosSince?: HeldAnswer["undosSince"]): Promise<void> {
    const { stopping } = await this.#send(write);
    onStored?.();
    if (!stopping || this.round.state.stopping) return;
    // The next round sees what the cancel has done. It may run other code, which has to know what the flow owes.
    const undos = undosSince?.();
    if (undos) await this.#send({ ...emptyWrite, undos });
    throw new ExitSignal({ type: "rerun" });
  }

  /** Returns the published state, if it differs from the stored one. */
  async #changedState(): Promise<Uint8Array | undefined> {
    try {
      const state = encodeValue(this.published);
      const sum = createHash("sha256").update(state).digest();
      if (sum.equals(this.#publishedSum)) return undefined;
      const excess = await this.round.excessOf(state);
      if (excess) throw new Error(`it has ${excess}; publish a summary`);
      this.#publishedSum = sum;
      return state;
    } catch (error) {
      // A bad state must not hold up the undoing, so the flow keeps the last good one.
      if (this.round.state.stopping || this.round.undoMarker) return undefined;
      throw stuck(`the published state cannot be stored: ${messageOf(error)}`);
    }
  }

  /** Returns the places of the stored calls that the round has not reached, or undefined if the stored list is to stay. */
  #changedUnreached(): Write["unreached"] {
    const { calls, state } = this.round;
    // The final round has to find the difference too, and report it.
    if (state.waived && state.calls.some(isUndoMarker) && describeChangeSinceStart(this.round)) return undefined;
    const unreached = calls.filter((call) => !call.reached && !isSince(call)); // A release may remove the line of a since.
    const places = unreached.map((call) => call.place);
    return places.join() === state.unreached.join() ? undefined : create(PlacesSchema, { places });
  }

  #warnOfUnreached(places: number[]): void {
    if (places.length === 0) return;
    const { calls, host } = this.round;
    host.context.log.warn("the replay did not reach some of the flow's stored calls; a release may have removed, renamed or moved them", {
      calls: places.slice(0, 20).map((place) => calls[place]?.name),
    });
  }
}

function isUndoMarker({ type }: { type: CallType }): boolean {
  return type === CallType.UNDO;
}

function isEmpty(write: Write): boolean {
  return write.calls.length === 0 && write.replies.length === 0 && !write.undos && !write.published;
}

function awaitedOf({ calls, signals, untilUs }: Wakers): Awaited {
  const anyCall = calls.size > 0 && calls.size + signals.size > maxEvents;
  const awaited = create(AwaitedSchema, { signals: [...signals], untilUs: BigInt(untilUs), anyCall });
  for (const call of calls) {
    if (call.nodePending) awaited.places.push(call.place);
    else awaited.nodes.push(call.data.node);
  }
  return awaited;
}
