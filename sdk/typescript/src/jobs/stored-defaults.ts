import { create } from "@bufbuild/protobuf";
import { type KindDefaults, KindDefaultsSchema } from "../gen/heddle/v1/kind_pb.js";
import { invalid } from "../values/check.js";
import type { KindDefinition } from "./kind-definition.js";
import { optionsProto } from "./options.js";
import { keyRulesProto } from "./unique.js";

/** Returns the defaults of a kind as the engines store them. */
export function kindDefaultsProto<A, R>(kind: KindDefinition<A, R, never>): KindDefaults {
  const { queue, priority, key, tenant, uses, uniqueByArgs, runAt } = kind.defaults;
  if (runAt) throw invalid(`kind "${kind.name}": runAt`, runAt, "cannot be stored as a default; set it on each job");
  return create(KindDefaultsSchema, {
    kind: kind.wireName, queue, priority, key, tenant, uses: uses?.slice(), options: optionsProto(kind.defaults),
    uniqueByArgs, ...keyRulesProto(kind.defaults),
  });
}
