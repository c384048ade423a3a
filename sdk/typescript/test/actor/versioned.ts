// The job, the flow and the signal "versioned", whose declarations change with the command "deploy".
import { z } from "zod";
import { flow, type FlowKind, type Handler, job, signal } from "../../src/index.js";
import { deployed, type Script } from "./script.js";
import { queue } from "./work.js";

const knownNames = [[], ["change", "note"]];
const record = z.object({ id: z.number() });

/** Returns the signal as the current release declares it. */
export function versionedSignal() {
  return signal("versioned", { value: record, versioned: knownNames[deployed.release] });
}

/** Returns the handlers of the job and the flow. */
export function versionedHandlers(handleFlow: (kind: FlowKind<Script>) => Handler): Handler[] {
  return [
    ofCurrentRelease(knownNames.map((versioned) => job("versioned", { args: record, versioned }).handle(({ id }) => id))),
    ofCurrentRelease(knownNames.map((versioned) => handleFlow(flow<Script>("versioned", { queue, versioned })))),
  ];
}

// A worker takes only one handler for each kind.
function ofCurrentRelease(handlers: Handler[]): Handler {
  return new Proxy(handlers[0]!, { get: (_, key) => Reflect.get(handlers[deployed.release]!, key) });
}
