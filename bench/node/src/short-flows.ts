/** Shape says how many steps a flow takes in a row, and how many children it then runs side by side. */
export interface Shape {
  steps: number;
  children: number;
}

/** Work is the argument of a flow. Its result is n plus 1 for each step or child. */
export interface Work extends Shape {
  n: number;
}

/** Call starts a flow on a peer, and waits for its result. */
export type Call = (work: Work) => Promise<number>;

/** The shapes, by the names of their workloads. */
export const shapes: Record<string, Shape> = {
  "node-flow0": { steps: 0, children: 0 },
  "node-flow4": { steps: 4, children: 0 },
  "node-flow10": { steps: 10, children: 0 },
  "node-children4": { steps: 0, children: 4 },
};

// Meanwhile connections are opened, and V8 compiles the code.
const warmUpMs = 2000;

/** Measures how many flows some callers get through. */
export async function measureShortFlows(call: Call, shape: Shape, callers: number, seconds: number, onStart: () => void) {
  await keepCalling(call, shape, callers, warmUpMs);
  onStart();
  const began = performance.now();
  const times = await keepCalling(call, shape, callers, seconds * 1000);
  const tookMs = performance.now() - began;
  times.sort((a, b) => a - b);
  const quantile = (q: number) => times[Math.floor(q * times.length)];
  return { jobs: times.length, seconds: tookMs / 1000, callers, p50_ms: quantile(0.5), p99_ms: quantile(0.99) };
}

// Returns how long each flow took. The callers finish their last flows, because a slow peer ends them in a few large waves.
async function keepCalling(call: Call, shape: Shape, callers: number, millis: number): Promise<number[]> {
  const times: number[] = [];
  const end = performance.now() + millis;
  async function caller(n: number) {
    const expected = n + shape.steps + shape.children;
    for (let sent = performance.now(); sent < end; sent = performance.now()) {
      const result = await call({ ...shape, n });
      if (result !== expected) throw new Error(`a flow has returned ${result} instead of ${expected}`);
      times.push(performance.now() - sent);
    }
  }
  await Promise.all(Array.from({ length: callers }, (_, n) => caller(n)));
  return times;
}
