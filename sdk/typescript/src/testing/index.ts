// The entry point "@heddle-io/sdk/testing". The rules of the simulated engine are not here, but in the program heddle.
export type { TestEngineOptions } from "./options.js";
export { type TestEngine, testEngine } from "./test-engine.js";
