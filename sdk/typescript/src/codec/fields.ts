import type { DescMessage, MessageShape } from "@bufbuild/protobuf";
import { reflect, type ReflectMessage } from "@bufbuild/protobuf/reflect";

/** In every message, the fields of bytes with these names hold payloads. A test compares this with Go's list. */
export const payloadFieldNames: ReadonlySet<string> = new Set(["args", "result", "value", "reply", "state", "published", "again"]);

type Transform = (payload: Uint8Array) => Promise<Uint8Array>;

/** Replaces each payload of a message that is not empty, at any depth. */
export function transformPayloads<D extends DescMessage>(schema: D, message: MessageShape<D>, transform: Transform): Promise<void> {
  return transformFields(reflect(schema, message), transform);
}

async function transformFields(message: ReflectMessage, transform: Transform): Promise<void> {
  for (const field of message.fields) {
    if (!message.isSet(field)) continue;
    if (field.fieldKind === "message") {
      await transformFields(message.get(field), transform);
    } else if (field.fieldKind === "list" && field.listKind === "message") {
      for (const item of message.get(field)) await transformFields(item as ReflectMessage, transform);
    } else if (payloadFieldNames.has(field.name)) {
      const value = message.get(field);
      if (value instanceof Uint8Array && value.length > 0) message.set(field, await transform(value));
    }
  }
}
