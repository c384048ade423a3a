import { create } from "@bufbuild/protobuf";
import { Outcome } from "../gen/heddle/v1/common_pb.js";
import {
  type Call as CallMessage, type CallNotes, CallNotesSchema, CallSchema, CallType, type FlowState,
} from "../gen/heddle/v1/flow_pb.js";
import type { FlowHost } from "./host.js";
import type { Trace } from "./lines.js";

/** A call without any values, for copying. V8 copies this literal much faster than what `create` returns. Nothing may change its lists. */
export const emptyCall: CallMessage = { ...create(CallSchema), notes: undefined, counts: undefined, $unknown: undefined };

const emptyNotes = { ...create(CallNotesSchema), argsGaps: undefined };

/** The types of calls that this package can make, as errors name them. */
export const callTypeNames: Partial<Record<CallType, string>> = {
  [CallType.CHILD]: "a job",
  [CallType.MAP]: "a map",
  [CallType.APPROVAL]: "an approval",
  [CallType.STEP]: "a step",
  [CallType.SLEEP]: "a sleep",
  [CallType.RECEIVE]: "a receive",
  [CallType.FIRST]: "an f.first call",
  [CallType.UNDO]: "the start of compensation",
  [CallType.SINCE]: "an f.since call",
};

/** Reports whether calls of a type have a node in the run. */
export function hasNode(type: CallType): boolean {
  return type === CallType.CHILD || type === CallType.MAP || type === CallType.APPROVAL;
}

/** Says under which name a call is stored, and what sort of call has to be stored there. */
export interface CallKey {
  name: string;
  /** The user has named a child. Such a name is not numbered, and may be used only once. */
  isExact?: boolean;
  type: CallType;
  /** The kind of a child, the name of a signal, or empty. */
  kind: string;
}

/** A call whose promise the function holds. */
export interface Waiter {
  readonly call: Call;
  /** The promise has lost a race, and nothing else waits for it at present. */
  readonly isAbandoned: boolean;
  /** Settles the promise with the answer of the call. */
  settle(): void;
}

/** Stores the calls of a round. */
export interface CallWriter {
  /** Lets the next write store a call. */
  addCall(call: Call): void;
  /** Lets an answer that is held back be stored before what the function is about to do. */
  allowHeldAnswerWrite(): void;
}

/** What a call knows of its round. */
export interface CallOwner {
  readonly host: FlowHost;
  readonly state: FlowState;
  readonly writer: CallWriter;
  /** What f.now returns at the line that the function has reached. */
  readonly flowNowUs: number;
  /** Makes the flow stuck, because its function or a step has used the stand-in for a result. */
  refuseStandIn(error: Error): void;
}

/** A stored or new call of a flow, with what this round has done with it. */
export class Call {
  /** The function has made the call in this round. */
  reached = false;
  /** The function has got its answer in this round. */
  answerRead = false;
  /** The function has got stuck on its answer, and so has not seen it. */
  isUnreadable = false;
  /** The function has made it with other arguments than the stored ones. */
  hasOtherArgs = false;
  /** The function has cancelled it before it got the answer, or an undo function has asked for that. */
  isAccountedFor = false;
  /** A write that is still to come creates its node. */
  nodePending = false;
  /** The function has replied to its message in this round. */
  hasReplied = false;
  /** A preview has made up its answer. */
  guessed = false;
  /** Where the function has made it. That costs time, so it is not known for a call whose answer a round only repeats. */
  trace?: Trace;

  /** `data` is replaced and never changed, because the worker's cache or a write may share it. */
  constructor(
    readonly round: CallOwner,
    public data: Readonly<CallMessage>,
  ) {}

  get name(): string {
    return this.data.name;
  }

  get place(): number {
    return this.data.place;
  }

  get notes(): Readonly<CallNotes> {
    return this.data.notes ?? emptyNotes;
  }

  /** It only stands in for a child that a halted function wanted to start. */
  get isNeverStored(): boolean {
    return this.place < 0;
  }

  get hasEnded(): boolean {
    return this.data.outcome !== Outcome.UNSPECIFIED;
  }

  get hasSucceeded(): boolean {
    return this.data.outcome === Outcome.SUCCEEDED;
  }

  get isUnsuccessful(): boolean {
    return this.hasEnded && !this.hasSucceeded;
  }

  /** It has a node that has not ended. */
  get isRunning(): boolean {
    return !this.hasEnded && (this.data.node !== 0 || this.nodePending);
  }

  /** Its failure no longer counts: somebody has retried the flow since, and the flow had not gone on after the failure. */
  get isResetByRetry(): boolean {
    return this.data.life < this.round.state.life && !this.data.used;
  }

  /** It can change the world. */
  get isWork(): boolean {
    return this.data.type === CallType.STEP || this.data.type === CallType.CHILD || this.data.type === CallType.MAP;
  }

  get isWait(): boolean {
    return this.data.type === CallType.SLEEP || this.data.type === CallType.RECEIVE || this.data.type === CallType.FIRST;
  }

  /** It shows how far the function had come when it was made. */
  get canLieAhead(): boolean {
    return !this.notes.late && !this.data.undo;
  }

  /** Changes fields that need no write. */
  set(fields: Partial<CallMessage>): void {
    this.data = { ...this.data, ...fields };
  }

  /** Changes fields. The next write stores them. */
  edit(fields: Partial<CallMessage>): void {
    this.set(fields);
    this.round.writer.addCall(this);
  }

  editNotes(fields: Partial<CallNotes>): void {
    this.edit({ notes: { ...this.notes, ...fields } });
  }

  succeed(atUs: number, result = emptyCall.result): void {
    this.edit({ outcome: Outcome.SUCCEEDED, endedUs: BigInt(atUs), result, error: "", errorCodes: [] });
  }

  /** Notes that the flow has cancelled the call, or has gone on after its failure. A retry then leaves it alone. */
  markUsed(): void {
    this.edit({ used: true, notes: { ...this.notes, knowsErrorCodes: true } });
  }

  /** Returns the fields that a round may write. The engine reads the answer of a call with a node from that node. */
  toStore(): CallMessage {
    const { args, members, endedUs, outcome, result, error, errorCodes } = emptyCall;
    const own = { ...this.data, args, members, counts: undefined, cancelRequested: false, mayHaveRun: false, $unknown: undefined };
    const hasOwnAnswer = !hasNode(own.type) || own.unfilled || own.filling;
    return hasOwnAnswer ? own : Object.assign(own, { endedUs, outcome, result, error, errorCodes });
  }
}
