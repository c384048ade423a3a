import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { type WaitSpec, WaitSpecSchema } from "../gen/heddle/v1/common_pb.js";
import { type Question, questionProto } from "../jobs/question.js";
import { checkKeys, checkName, checkRequiredText, checkText, invalid } from "../values/check.js";
import { shareClasses } from "../values/copies.js";
import { type Duration, optionalDuration, toMillis } from "../values/duration.js";

/** Options for a wait node. */
export interface WaitOptions {
  /** The name of the node. */
  name?: string;
  /** The timeout, measured from when the node starts waiting. The node fails when it expires. Default: no limit. */
  within?: Duration;
}

/** A graph node that waits for a signal, an approval, a time or another run, without occupying a worker. */
export class Wait {
  readonly name: string;
  readonly #spec: WaitSpec;

  /** @internal */
  constructor(spec: MessageInitShape<typeof WaitSpecSchema>, name = "") {
    checkName("name", name);
    this.name = name;
    this.#spec = create(WaitSpecSchema, spec);
  }

  /** @internal Returns a shallow copy of its message. */
  spec(): WaitSpec {
    return { ...this.#spec };
  }
}

/** Returns a wait with a name and a time limit. */
export function limitedWait(spec: MessageInitShape<typeof WaitSpecSchema>, options: WaitOptions = {}): Wait {
  checkKeys("options", options, ["name", "within"]);
  const { name, within } = options;
  if (within !== undefined && toMillis(within, "within") === 0) throw invalid("within", within, "must be longer than 0, or omitted");
  return new Wait({ ...spec, for: optionalDuration(within) }, name);
}

/** Returns a node that waits for a person's decision. It succeeds if approved, and fails if rejected. */
export function approval(question: Question, options?: WaitOptions): Wait {
  return limitedWait({ question: questionProto(question) }, options);
}

/**
 * Returns a node that waits for another run, or for the node at `path` in that run, and finishes with the same outcome and
 * result. Pass a run, its ID, or its unique key.
 */
export function ended(run: string | { id: string } | { unique: string }, options: WaitOptions & { path?: string } = {}): Wait {
  const { id, unique }: { id?: string; unique?: string } = typeof run === "string" ? { id: run } : { ...run };
  const { path = "", ...limits } = options;
  checkRequiredText("the run's ID or unique key", id ?? unique);
  checkText("path", path, Infinity);
  return limitedWait({ ended: { id, unique, path } }, limits);
}

shareClasses({ Wait });
