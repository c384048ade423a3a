import { create } from "@bufbuild/protobuf";
import type { CodecChain } from "../codec/chain.js";
import { InvalidError } from "../errors.js";
import { type Submission, SubmissionSchema } from "../gen/heddle/v1/workflow_pb.js";
import { batchProto, encodeGraph } from "../graph/encode.js";
import { Workflow } from "../graph/graph.js";
import { Job } from "../jobs/job.js";
import { hasKeyRules, keyRulesProto, type UniqueOptions } from "../jobs/unique.js";
import { invalid } from "../values/check.js";
import { timeProto } from "../values/duration.js";

/** Anything that can be submitted: a single job, a single flow, or a workflow. */
export type Work<R = unknown> = Job<R> | Workflow;

/** Returns the message for some work, with plain arguments. The codecs only hash unique keys. The work of a schedule has no id. */
export function submissionOf(work: Work, codecs: CodecChain, id = ""): Submission {
  const isScheduled = id === "";
  if (work instanceof Job) {
    const { uniqueKey, options } = work;
    const unique = uniqueKey && options.uniqueByArgs ? codecs.uniqueKey(uniqueKey) : uniqueKey;
    const key = !unique && options.uniqueByArgs === false ? unsharedKey(id) : keyFields(unique, options);
    return create(SubmissionSchema, { id, work: { case: work.isFlow ? "flow" : "job", value: work.spec(isScheduled) }, ...key });
  }
  if (!(work instanceof Workflow)) throw new InvalidError("work: pass a job, as in Kind.job(args), or a workflow");
  const { name, options } = work;
  return create(SubmissionSchema, {
    id,
    name,
    work: { case: "graph", value: encodeGraph(work, { codecs, isScheduled }) },
    root: batchProto(options),
    runAt: options.runAt && timeProto(options.runAt),
    headers: { ...options.headers },
    tags: options.tags?.slice(),
    tenant: options.tenant,
    ...keyFields(options.unique, options),
  });
}

// A job that turns off uniqueByArgs must not get a key from the stored defaults either, and only another key prevents that.
// So it gets its own id as its key, until it ends. The work of a schedule has no id.
function unsharedKey(id: string) {
  return id ? { unique: id, uniqueFor: { seconds: 0n } } : undefined;
}

function keyFields(unique: string | undefined, options: UniqueOptions) {
  if (unique) return { unique, ...keyRulesProto(options) };
  if (hasKeyRules(options)) throw new InvalidError("uniqueFor, onConflict and freeOnFailure need a unique key; set the unique option");
  return undefined;
}

/** Returns an id that the user has chosen, in the form that engines take. */
export function checkedId(id: string): string {
  if (/^[\da-f]{8}-[\da-f]{4}-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/i.test(id)) return id.toLowerCase();
  throw invalid("id", id, "must be a version 7 UUID, such as one from newRunId(); to use your own key, set the unique option");
}
