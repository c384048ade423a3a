// A flow gets the error of a call as a text with codes, so instanceof does not find the class that was thrown.
// In a test, each class that a step or a handler throws tells a flow that asks for it in vain.
import { causesOf, CodedError, HeddleError, messageOf, OutcomeError } from "../errors.js";
import { atLine, libraryOf, traceHere } from "../flow/lines.js";
import { runningFlow } from "../scope.js";

/** The texts of the errors that were thrown, by their classes. */
const textsByClass = new WeakMap<Function, Set<string>>();

/** Runs a step or a handler, and watches the classes of what it throws. */
export async function watchThrownClasses<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (thrown) {
    for (const error of causesOf(thrown)) {
      for (const type of usersClassesOf(error)) textsOf(type).add(messageOf(error).slice(0, 200));
    }
    throw thrown;
  }
}

function usersClassesOf(error: unknown): Function[] {
  if (!(error instanceof Error) || (error instanceof HeddleError && !(error instanceof CodedError))) return [];
  const classes: Function[] = [];
  const isBuiltIn = (type: Function) => Reflect.get(globalThis, type.name) === type;
  const isUsers = (type: Function) => type?.prototype instanceof Error && type !== CodedError && !isBuiltIn(type);
  for (let type = error.constructor; isUsers(type); type = Object.getPrototypeOf(type)) classes.push(type);
  return classes;
}

function textsOf(type: Function): Set<string> {
  const known = textsByClass.get(type);
  if (known) return known;
  const texts = new Set<string>();
  textsByClass.set(type, texts);
  const original = type[Symbol.hasInstance];
  Reflect.defineProperty(type, Symbol.hasInstance, {
    configurable: true,
    value(this: Function, value: unknown): boolean {
      const isInstance = original.call(this, value);
      const wasThrownAsOne = this === type && value instanceof OutcomeError && [...texts].some((text) => value.reason.includes(text));
      if (!isInstance && wasThrownAsOne) noteVainTest(type);
      return isInstance;
    },
  });
  return texts;
}

function noteVainTest({ name }: Function): void {
  const driver = runningFlow.getStore();
  const trace = traceHere();
  if (!driver?.isUsersCodeRunning || libraryOf(trace)) return;
  driver.noteMistake(
    `instanceof ${name}${atLine(trace)} is false for a call's error, because stored errors lose their class; ` +
      "declare the error with errorType, and test for it with .is(error)",
  );
}
