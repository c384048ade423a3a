import * as heddle from "../../src/index.js";
import { preview } from "./flow.js";
import { deployed, knownCodes, type Script } from "./script.js";
import { addNodes, kindOf, type Node, type Options, optionsOf, ScriptJob } from "./work.js";

interface Work {
  kind?: string;
  args: Script;
  options?: Options;
}

/** A line from the suite. Which of the keys it has depends on `do`. */
export interface Command extends Work {
  do: string;
  id: number;
  script: Script;
  release: number;
  nodes: Node[];
  run: string;
  path?: string;
  unique: string;
  signal: string;
  message: unknown;
  messageId?: string;
  reply?: boolean;
  start?: Work;
}

const errorClasses = {
  invalid: heddle.InvalidError, not_found: heddle.NotFoundError, refused: heddle.RefusedError,
  rejected: heddle.RejectedError, unsuccessful: heddle.OutcomeError, no_result: heddle.NoResultError,
};

/** Carries out a command, and returns the line that answers it. */
export async function answer(command: Command, client: heddle.Client, worker: heddle.Worker): Promise<object> {
  try {
    return { done: command.id, value: (await carryOut(command, client, worker)) ?? null };
  } catch (error) {
    const errorClass = Object.entries(errorClasses).find(([, type]) => error instanceof type)?.[0] ?? "other";
    return { done: command.id, error: { class: errorClass, text: String(error), codes: knownCodes(error) } };
  }
}

async function carryOut(command: Command, client: heddle.Client, worker: heddle.Worker): Promise<unknown> {
  switch (command.do) {
    case "deploy":
      deployed.release = command.release;
      return null;
    case "submit":
      return (await client.submit(jobOf(command))).id;
    case "call":
      return kindOf(command.kind).call(client, command.args, optionsOf(command.options));
    case "graph": {
      const graph = heddle.workflow("graph");
      addNodes(graph, command.nodes);
      return (await client.submit(graph)).id;
    }
    case "result":
      return ScriptJob.resultOf(client.run(command.run), command.path);
    case "results": {
      const results = [];
      for await (const member of ScriptJob.resultsOf(client.run(command.run), command.path)) results.push(member.value ?? null);
      return results;
    }
    case "wait":
      return client.run(command.run).wait();
    case "cancel":
      return client.run(command.run).cancel();
    case "find":
      return (await client.find(command.unique)).id;
    case "post":
      return post(command, client);
    case "published":
      return client.run(command.run).published();
    case "preview":
      return preview(worker, command.run);
    default:
      throw new Error(`the command "${command.do}" is unknown`);
  }
}

function jobOf({ kind, args, options }: Work): heddle.Job {
  return kindOf(kind).job(args, optionsOf(options));
}

async function post({ signal, message, messageId: id, reply, run, unique, start }: Command, client: heddle.Client): Promise<unknown> {
  const Signal = heddle.signal<unknown, unknown>(signal);
  if (run) return Signal[reply ? "request" : "post"](client.run(run), message, { id });
  if (!start) return Signal[reply ? "requestTo" : "postTo"](client, unique, message, { id });
  if (reply) return Signal.requestOrStart(client, jobOf(start), message, { id });
  await Signal.postOrStart(client, jobOf(start), message, { id });
  return null;
}
