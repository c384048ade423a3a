// Finds values that are about to go through the same transform a second time. They are only reported: to store the first input instead
// would change the arguments of children that open flows have started, and a value that equals an output may be meant as an input.
import { isDeepStrictEqual } from "node:util";
import { runningJob } from "../scope.js";
import { differences, type Edit, fieldOf } from "./fields.js";
import { throughJson } from "./json.js";
import { copiedFields, isOutputOf, transformedFields } from "./outputs.js";
import { type Schema, validate } from "./schema.js";
import { warnOnce } from "./warnings.js";

const advice = "pass the original input, or use a schema without the transform here";

/**
 * Describes the mistake if a value has surely been through a transform, and its schema would apply that once more.
 * A value that only equals an output may do so by chance. It gets a warning, which fails no test.
 */
export function describeSecondTransform(schema: Schema<unknown> | undefined, value: unknown, what: string): string | undefined {
  if (!schema) return undefined;
  const field = (path: string) => (path ? `its field "${path}"` : "it");
  try {
    const own = findInOutput(schema, value);
    if (own !== undefined) return `${what}: this value is already schema output, so the schema transforms ${field(own)} a second time; ${advice}`;
    const copied = findRepeated(schema, value, copiedFields(value));
    if (copied === undefined) return undefined;
    const doubt = `the value seems to be copied from a schema's output, and this schema transforms ${field(copied)} a second time`;
    warnOnce(`${what}: ${doubt}; ${advice}`, runningJob.getStore()?.log);
    return undefined;
  } catch {
    return undefined; // Whoever writes or reads the value says why it is refused.
  }
}

function findInOutput(schema: Schema<unknown>, value: unknown): string | undefined {
  const transformed = transformedFields(value);
  if (transformed.length > 0) return findRepeated(schema, value, transformed);
  return isOutputOf(schema, value) ? differences(throughJson(value), read(schema, value))[0] : undefined;
}

/** Returns the path of the first of these fields whose transform the schema repeats. Each field has the input that it was made from. */
function findRepeated(schema: Schema<unknown>, value: unknown, fields: Edit[]): string | undefined {
  if (fields.length === 0) return undefined;
  const given = throughJson(value);
  const isAsGiven = (output: unknown, { path }: Edit) => isDeepStrictEqual(path.reduce(fieldOf, output), path.reduce(fieldOf, given));
  const twice = read(schema, given);
  const changed = fields.filter((field) => !isAsGiven(twice, field));
  if (changed.length === 0) return undefined;

  // Another transform may be meant to follow the first. It is the same one if it turns the first input into the given value.
  const restored = { value: throughJson(given) };
  for (const { path, value: input } of changed) {
    const keys = ["value", ...path];
    Reflect.set(keys.slice(0, -1).reduce<unknown>(fieldOf, restored) as object, keys.at(-1)!, input);
  }
  const once = read(schema, restored.value);
  return changed.find((field) => isAsGiven(once, field))?.path.join(".");
}

function read(schema: Schema<unknown>, input: unknown): unknown {
  return throughJson(validate(schema, throughJson(input), "the value"));
}
