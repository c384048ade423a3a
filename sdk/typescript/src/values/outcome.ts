import { Outcome as OutcomeProto, State as StateProto } from "../gen/heddle/v1/common_pb.js";

/** The final outcome of a node or a run. */
export type Outcome = "succeeded" | "failed" | "cancelled" | "skipped";

/** The lifecycle state of a node or a run. */
export type State = "blocked" | "scheduled" | "available" | "running" | "retryable" | Outcome;

/** The bit of each outcome on the wire. */
export const outcomeBits: Readonly<Record<Outcome, OutcomeProto>> = {
  succeeded: OutcomeProto.SUCCEEDED,
  failed: OutcomeProto.FAILED,
  cancelled: OutcomeProto.CANCELLED,
  skipped: OutcomeProto.SKIPPED,
};

/** Returns the word for the outcome of a node that has ended. */
export function outcomeOf(outcome: OutcomeProto): Outcome {
  return OutcomeProto[outcome].toLowerCase() as Outcome;
}

/** Returns the word for a state. */
export function stateOf(state: StateProto): State {
  return StateProto[state].toLowerCase() as State;
}
