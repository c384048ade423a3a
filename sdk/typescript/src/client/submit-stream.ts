// A workflow that does not fit into one message goes to the engine in chunks.
import { create } from "@bufbuild/protobuf";
import { type Graph, GraphSchema, type JobSpec, type NodeSpec } from "../gen/heddle/v1/common_pb.js";
import { type Submission, type SubmitResult, SubmitResultSchema, WorkflowService } from "../gen/heddle/v1/workflow_pb.js";
import type { Connection, Try } from "../rpc/connection.js";

const chunkBytes = 1 << 20;
const edgesPerChunk = 8192;
const timeoutMs = 600_000;

/** Estimates the encoded size of a submission, which is much cheaper than encoding it. */
export function sizeOf({ work, headers }: Submission): number {
  const ownBytes = 64 + JSON.stringify(headers).length;
  if (work.case !== "graph") return ownBytes + (work.value ? sizeOfJob(work.value) : 0);
  return work.value.nodes.reduce((sum, node) => sum + sizeOfNode(node), ownBytes + 12 * work.value.edges.length);
}

/** Estimates the encoded size of a node. */
export function sizeOfNode({ name, node }: NodeSpec): number {
  if (node.case === "job" || node.case === "flow") return name.length + sizeOfJob(node.value);
  return name.length + 128 + (node.case === "wait" ? JSON.stringify(node.value.question ?? "").length : 0);
}

function sizeOfJob({ kind, queue, key, tenant, uses, args, options }: JobSpec): number {
  const optionBytes = options ? 64 + JSON.stringify([options.headers, options.tags]).length : 0;
  return 48 + kind.length + queue.length + key.length + tenant.length + uses.join().length + args.length + optionBytes;
}

/** Submits a workflow as a stream. It is stored completely or not at all. */
export function submitStream(connection: Connection, submission: Submission, graph: Graph, signal?: AbortSignal): Promise<SubmitResult> {
  let tries = 0;
  async function* messages() {
    yield { part: { case: "header" as const, value: { ...submission, work: { case: undefined }, repeat: tries++ > 0 } } };
    const chunks = chunksOf(graph);
    for (const chunk of chunks) yield { part: { case: "chunk" as const, value: chunk }, last: chunk === chunks.at(-1) };
  }
  const send: Try<SubmitResult> = async (engine, options) => {
    const { id, submitted } = await engine.api(WorkflowService).submitStream(messages(), options);
    return create(SubmitResultSchema, { id, submitted });
  };
  return connection.call("submit", send, { signal, timeoutMs });
}

function chunksOf({ nodes, edges }: Graph): Graph[] {
  const chunks: Graph[] = [];
  let freeBytes = 0;
  for (const node of nodes) {
    const size = sizeOfNode(node);
    if (size > freeBytes) {
      chunks.push(create(GraphSchema));
      freeBytes = chunkBytes;
    }
    chunks.at(-1)?.nodes.push(node);
    freeBytes -= size;
  }
  for (let i = 0; i < edges.length; i += edgesPerChunk) chunks.push(create(GraphSchema, { edges: edges.slice(i, i + edgesPerChunk) }));
  return chunks;
}
