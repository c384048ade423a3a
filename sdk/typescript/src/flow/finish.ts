// What follows the end of a flow's function: waiting for its children, undoing its work, and the report of the round.
import { create } from "@bufbuild/protobuf";
import { ControlError, controlOf } from "../control.js";
import { messageOf, TimeoutError, withLocation } from "../errors.js";
import { CallType, PlacesSchema } from "../gen/heddle/v1/flow_pb.js";
import { Ending } from "../gen/heddle/v1/worker_pb.js";
import type { KindDefinition } from "../jobs/kind-definition.js";
import { undoFailed } from "../values/error-text.js";
import { encodeValue } from "../values/json.js";
import { encodeResult, lostResult } from "../values/result.js";
import { whyNotEncoded } from "../values/stand-in.js";
import { Again } from "./again.js";
import type { Call } from "./call.js";
import { type Exit, exitOf, ExitSignal } from "./exit.js";
import type { RoundResult } from "./host.js";
import type { Round } from "./round.js";
import { quote } from "./text.js";

/** Returns the report of a round whose function has ended in this way. */
export async function finish(round: Round, functionEnd: Exit, kind: KindDefinition): Promise<RoundResult> {
  const end = functionEnd.type === "returned" ? await checkSuccess(round, functionEnd) : functionEnd;
  try {
    const isPlainSuccess = end.type === "returned" && !(end.value instanceof Again);
    if (!isPlainSuccess || !round.writer.reportCanCarryAnswer) await round.writer.storeHeldAnswer();
    if (end.type === "returned") return await succeed(round, end.value, kind);
    // A cancel ends a stuck flow: where its function fails counts as where it stops.
    const stopsWhereCodeFails = end.type === "stuck" && round.isHalted;
    if (end.type === "failed" || end.type === "stopped" || stopsWhereCodeFails) return await endWithoutSuccess(round, end);
    return await reportOfOpenFlow(round, end);
  } catch (thrown) {
    const exit = await round.writer.storeHeldAnswer().then(() => exitOf(thrown), exitOf);
    return reportOfOpenFlow(round, exit);
  }
}

async function reportOfOpenFlow(round: Round, exit: Exit): Promise<RoundResult> {
  if (exit.type === "parked") return { parked: true, round: await round.writer.takeLast(exit.wakers) };
  if (exit.type === "backoff") return { error: exit.error, stepTries: exit.tries, round: await round.writer.takeLast() };
  if (exit.type === "declined") {
    if (exit.isAtUnreadMessage) await round.writer.write(); // The senders of earlier messages get their replies.
    return { error: exit.error, cutOff: round.steps.hasUnstoredWork };
  }
  const remains = { cutOff: round.steps.hasUnstoredWork, undos: round.undos.count };
  return "error" in exit ? { error: exit.error, ...remains } : { parked: true, ...remains };
}

/** Decides whether it counts as a success that the function has returned. If not, the flow is stopped or stuck. */
async function checkSuccess(round: Round, end: Exit & { type: "returned" }): Promise<Exit> {
  // If stored calls lie ahead, the flow had more work to do when it was cancelled, even if today's code returns here.
  const isCancelledEarly = round.state.stopping && (end.value instanceof Again || round.position.isBehind);
  const { refusedCall } = round;
  if (round.undoMarker || isCancelledEarly || refusedCall) return { type: "stopped", newCall: refusedCall?.newCall };
  try {
    round.checkMayProceed("returns");
    if (end.value instanceof Again) await end.value.check(round);
    // Unlike a job, a flow can return again without repeating its work, so its result need not be lost.
    else if (!round.preview && !whyNotEncoded(end.value)) checkResult(end.value);
    return end;
  } catch (thrown) {
    return exitOf(thrown);
  }
}

function checkResult(value: unknown): void {
  withLocation("the result of the flow cannot be stored", () => encodeValue(value));
}

async function succeed(round: Round, value: unknown, kind: KindDefinition): Promise<RoundResult> {
  const wait = waitForOpenNodes(round, mayNeverEnd);
  if (wait) return wait;
  const carriesAnswer = round.writer.holdsAnswer;
  // If a message has arrived for one of these since, the engine repeats the round.
  const signals = new Set(value instanceof Again ? [] : round.writer.emptySignals);
  const write = await round.writer.takeLast(signals.size > 0 ? { calls: new Set(), signals, untilUs: 0 } : undefined);
  if (value instanceof Again) return { round: { ...write, again: value.args, againWith: value.options, tags: round.state.tags } };
  write.undos = undefined; // A flow that has succeeded owes nothing.
  // A function that only passes on what a call has returned by accident loses its result, as a job does.
  const why = whyNotEncoded(value);
  const result = why ? lostResult(why) : kind.settleResult(encodeResult(value));
  const excess = await round.excessOf(result);
  return { round: write, result: excess ? lostResult(`the result has ${excess}`) : result, carriesAnswer };
}

/** Cancels the children, waits for them, and runs the undo functions. That may take several rounds, and each comes here again. */
async function endWithoutSuccess(round: Round, end: Exit): Promise<RoundResult> {
  const { undos } = round;
  const plan = undos.plan(end);
  if (round.preview && !round.undoMarker && !round.preview.beginLookAhead()) throw new ExitSignal({ type: "rerun" });
  round.isUndoing = true;
  const { ending, cause } = reasonOfEnd(round, end);
  let text = textOf(cause);
  let failed = false;

  // Once the undoing has begun, only its own calls are open, and the undo functions say what to wait for.
  if (!round.undoMarker || plan.functions === 0) {
    const wait = waitForOpenNodes(round, (call) => !call.data.undo);
    if (wait) return wait;
  }
  if (plan.functions > 0) {
    const undoEnd = await undos.run(plan, round.driver);
    if (undoEnd.type !== "failed" && undoEnd.type !== "returned") return reportOfOpenFlow(round, undoEnd);
    const wait = waitForOpenNodes(round, mayNeverEnd);
    if (wait) return wait;
    const failure = undoEnd.type === "failed" ? textOf(undoEnd.error) : describeUnreadUndoFailure(round);
    failed = failure !== undefined;
    if (failed) text += undoFailed + failure;
  }
  const write = await round.writer.takeLast();
  const places = round.calls.filter((call) => call.isAccountedFor && call.isUnsuccessful).map((call) => call.place);
  const undoing = { ...plan, failed, accountedFor: create(PlacesSchema, { places }) };
  return { round: { ...write, undoing }, error: new ControlError(text, { ending, cause }) };
}

/** Says which child of an undo function has failed without anything having read that, or returns undefined. */
function describeUnreadUndoFailure({ calls }: Round): string | undefined {
  const isIgnored = (call: Call) => call.reached && !call.answerRead && !call.isAccountedFor;
  const call = calls.find((each) => each.data.undo && each.isWork && each.isUnsuccessful && isIgnored(each));
  if (!call) return undefined;
  const advice = "if failure is acceptable, await it and catch the error";
  const problem = `the call ${quote(call.name)} has not succeeded, and the undo function that started it never checked the result`;
  return `${problem}; ${advice}; the error is: ${call.data.error}`;
}

/** The error of Promise.any only says that all promises were rejected. */
function textOf(error: unknown): string {
  return error instanceof AggregateError ? error.errors.map(textOf).join("; ") : messageOf(error);
}

function reasonOfEnd({ state }: Round, end: Exit): { ending: Ending; cause: Error | string } {
  const failed = Ending.FAILED_NO_RETRY;
  const cancelled = Ending.CANCELLED;
  if (state.overdue) return { ending: failed, cause: new TimeoutError("deadline exceeded") };
  if (end.type === "failed") {
    return { ending: state.stopping || controlOf(end.error)?.ending === cancelled ? cancelled : failed, cause: end.error };
  }
  if (!state.stopping) {
    return { ending: failed, cause: "the flow has undone its work after an earlier failure or cancellation; to start it over, retry it with the fresh option" };
  }
  if (end.type === "stuck") return { ending: cancelled, cause: `the flow was cancelled while stuck on an error in its code: ${end.error.message}` };
  return { ending: cancelled, cause: "the flow was cancelled" };
}

/** A question, or a batch that nobody fills any more, could stay open for ever once the function has ended. */
function mayNeverEnd(call: Call): boolean {
  return call.data.type === CallType.APPROVAL || call.data.filling;
}

/** Returns undefined if the nodes of all calls have ended. Otherwise it cancels some, and parks the flow until one has ended. */
function waitForOpenNodes(round: Round, shouldCancel: (call: Call) => boolean): Promise<RoundResult> | undefined {
  const open = round.calls.filter((call) => call.isRunning && (call.data.undo || !round.undoMarker));
  const toCancel = open.filter(shouldCancel);
  const awaited = toCancel.at(-1) ?? open.at(-1);
  if (!awaited) return undefined;
  round.writer.cancel(toCancel);
  return reportOfOpenFlow(round, { type: "parked", wakers: { calls: new Set([awaited]), signals: new Set(), untilUs: 0 } });
}
