import { create } from "@bufbuild/protobuf";
import { codesOf, withLocation } from "../errors.js";
import { ReplySchema } from "../gen/heddle/v1/flow_pb.js";
import type { SignalDefinition } from "../jobs/signal-definition.js";
import { encodeValue } from "../values/json.js";
import type { Answers } from "./answers.js";
import type { Call, Waiter } from "./call.js";
import { stuck } from "./exit.js";
import type { Ledger } from "./ledger.js";
import { errorText, quote } from "./text.js";
import type { Writer } from "./writer.js";

const advice = "branch on f.since after the receive, so that the old code handles messages that were already received";

// What the replies need of the round.
interface RoundOfReplies extends Ledger {
  readonly writer: Writer;
  readonly answers: Answers;
}

/**
 * The replies of a round. A reply cannot be taken back, because the sender has acted on it. So later rounds have to
 * reject the messages that the flow has rejected, and no others.
 */
export class Replies {
  /** The signal of the last message. */
  signal?: SignalDefinition;
  /** The call that has received the last message, which the next reply is for. */
  #lastReceive?: Call;
  /** The last receive, if an earlier round has rejected its message, and this one has not done so yet. */
  #owedRejection?: Call;
  /** If the message before the last has got no reply: what other branches were waiting for when the last one came. */
  #otherBranches?: Set<Waiter>;
  /** One of those branches has gone on since, so a reply may be meant for its message. */
  #isAmbiguous = false;

  constructor(private readonly round: RoundOfReplies) {}

  noteMessageRead(call: Call): void {
    const leavesOneOpen = this.#lastReceive?.hasReplied === false;
    this.#otherBranches = leavesOneOpen ? new Set(this.round.answers.waiters) : undefined;
    this.#isAmbiguous = false;
    this.#lastReceive = call;
    if (this.#mustRepeatReply(call) && this.#hasRejected(call)) this.#owedRejection = call;
  }

  /** Notes that the function gets an answer. */
  noteAnswer(waiter: Waiter): void {
    if (this.#otherBranches?.has(waiter)) this.#isAmbiguous = true;
  }

  /** Unbound replies no longer count, because the flow was retried from a call before them. */
  #mustRepeatReply(call: Call): boolean {
    return call.data.replied && !this.round.isUndoing && !this.round.state.unbound.includes(call.place);
  }

  #hasRejected(call: Call): boolean {
    return this.round.state.rejected.includes(call.place);
  }

  get owesRejection(): boolean {
    return this.#owedRejection !== undefined;
  }

  /** The flow has replied to the last message, and the function has not come to that yet. */
  get hasStoredReplyAhead(): boolean {
    return this.#lastReceive?.hasReplied === false && this.#mustRepeatReply(this.#lastReceive);
  }

  /** Throws if the function does something before it has repeated a rejection. */
  checkNoRejectionOwed(action: string): void {
    if (!this.#owedRejection) return;
    const name = quote(this.#owedRejection.name);
    throw stuck(`the flow previously rejected the message received by the call ${name}, but its code now ${action} without rejecting it again; ${advice}`);
  }

  /** Replies to the last message. Only the first reply to it counts. */
  reply(answer: { value: unknown } | { rejection: unknown }): void {
    const { round } = this;
    const call = this.#lastReceive;
    if (!call) throw stuck("the flow replied before receiving a message; await the receive first");
    // In a halted function, starting a child returns but starts nothing. A reply would promise work that nobody does.
    const followsSkippedCall = round.hasSkippedCall && !round.isUndoing && (!call.data.replied || round.undoMarker);
    if (call.hasReplied || followsSkippedCall) return;
    round.writer.allowHeldAnswerWrite();
    if (!round.isUndoing) this.#check(call, "rejection" in answer);
    call.hasReplied = true;
    if (this.#owedRejection === call) this.#owedRejection = undefined;
    if (call.data.replied) return;

    const reply = create(ReplySchema, { message: call.data.message, calls: round.calls.length });
    if ("rejection" in answer) {
      reply.error = errorText(answer.rejection ?? "", "rejected");
      reply.errorCodes = codesOf(answer.rejection);
    } else {
      const payload = withLocation(`the reply to ${quote(call.name)}`, () => encodeValue(answer.value));
      reply.value = this.signal?.withReplyDefaults(payload) ?? payload;
    }
    round.beginNewAction();
    call.edit({ replied: true });
    round.writer.addReply(reply);
  }

  /** Throws if a reply reverses a decision. A message without a reply counts as accepted once the flow has gone on. */
  #check(call: Call, rejects: boolean): void {
    const { position } = this.round;
    const message = `the message received by the call ${quote(call.name)}`;
    if (this.#isAmbiguous && !call.data.replied) {
      const cure = "reply before the next await, or receive in one branch only";
      throw stuck(`the reply would go to ${message}, but may be meant for the message of another branch; ${cure}`);
    }
    if (this.#owedRejection === call && !rejects) throw stuck(`the flow previously rejected ${message}, but its code now accepts it; ${advice}`);
    if (!rejects) return;
    if (this.#mustRepeatReply(call) && !this.#hasRejected(call)) {
      throw stuck(`the flow previously accepted ${message}, but its code now rejects it; ${advice}`);
    }
    if (!call.data.replied && position.hasWorkAhead) {
      throw stuck(`the flow previously continued to ${quote(position.nextAhead)} without rejecting ${message}, but its code now rejects it; ${advice}`);
    }
  }
}
