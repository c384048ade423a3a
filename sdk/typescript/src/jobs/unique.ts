import { OnConflict } from "../gen/heddle/v1/workflow_pb.js";
import { checkBoolean, checkRequiredText, type Checks, choose } from "../values/check.js";
import { type Duration, foreverMs, optionalDuration, toMillis } from "../values/duration.js";

/** Options that deduplicate runs. They apply to a workflow, or to a job or flow that is submitted on its own. */
export interface UniqueOptions {
  /** A key of at most 200 bytes, such as "order-7". While a run holds it, no other run with the same key starts. */
  unique?: string;
  /** The minimum time for which the key is held, measured from the run's creation. Default: until the run finishes. */
  uniqueFor?: Duration | "forever";
  /**
   * What happens if another run holds the key. "join", the default, returns that run. "refuse" throws an AlreadyExistsError.
   * "replace" replaces the existing run if it has not started. "runAgain" starts one more run after the existing one.
   */
  onConflict?: "join" | "refuse" | "replace" | "runAgain";
  /** Releases the key immediately if the run fails or is cancelled, regardless of `uniqueFor`. */
  freeOnFailure?: boolean;
}

const conflicts = { join: OnConflict.JOIN, refuse: OnConflict.REFUSE, replace: OnConflict.REPLACE, runAgain: OnConflict.RUN_AGAIN };

/** The checks of those options. */
export const uniqueChecks: Checks<UniqueOptions> = {
  unique: checkRequiredText,
  uniqueFor: (field, value) => value === "forever" || toMillis(value, field),
  onConflict: (field, value) => choose(field, value, conflicts),
  freeOnFailure: checkBoolean,
};

/** Reports whether any option is set that only makes sense with a key. */
export function hasKeyRules(options: UniqueOptions): boolean {
  return Boolean(options.uniqueFor || options.onConflict || options.freeOnFailure);
}

/** Returns those options as the fields of a message. */
export function keyRulesProto({ uniqueFor, onConflict, freeOnFailure }: UniqueOptions) {
  return {
    uniqueFor: optionalDuration(uniqueFor === "forever" ? foreverMs : uniqueFor),
    onConflict: onConflict && conflicts[onConflict],
    freeOnFailure,
  };
}
