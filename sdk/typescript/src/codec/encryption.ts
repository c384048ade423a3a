import { createCipheriv, createDecipheriv, createHmac, hkdfSync } from "node:crypto";
import { asBuffer } from "../values/bytes.js";
import { encryptionName } from "../values/stored-form.js";
import type { Codec } from "./chain.js";
import { parseKeyFile } from "./key-file.js";

const keyBytes = 32;
const nonceBytes = 12;
const tagBytes = 16;

interface Key {
  name: string;
  cipherKey: Buffer;
  nonceSecret: Buffer;
}

/**
 * Returns the codec that encrypts payloads with AES-256-GCM, as Go's `sdkcodec.Encryption` does. Pass the content of a key
 * file created by "heddle codec add-key".
 */
export function encryption(keyFile: string | Uint8Array): Codec {
  const { secrets, inUse, hashSecret } = parseKeyFile(keyFile);
  const keys = new Map([...secrets].map(([name, secret]) => [name, deriveKey(name, secret)]));
  const keyInUse = keys.get(inUse);
  return {
    name: encryptionName,
    encode: (value) => keyInUse && encrypt(keyInUse, value),
    decode: (encrypted) => decrypt(keys, asBuffer(encrypted)),
    hashUniqueKey: (key) => hashSecret && createHmac("sha256", hashSecret).update(key).digest().subarray(0, 16),
  };
}

function deriveKey(name: string, secret: Buffer): Key {
  const derived = Buffer.from(hkdfSync("sha256", secret, "", "heddle aes-gcm", 2 * keyBytes));
  return { name, cipherKey: derived.subarray(0, keyBytes), nonceSecret: derived.subarray(keyBytes) };
}

function encrypt(key: Key, value: Uint8Array): Uint8Array {
  // The nonce is a keyed hash of the value. So equal values give equal bytes, and different ones never share a nonce.
  const nonce = createHmac("sha256", key.nonceSecret).update(value).digest().subarray(0, nonceBytes);
  const cipher = createCipheriv("aes-256-gcm", key.cipherKey, nonce).setAAD(Buffer.from(key.name));
  return Buffer.concat([Buffer.from(`${key.name}:`), nonce, cipher.update(value), cipher.final(), cipher.getAuthTag()]);
}

function decrypt(keys: Map<string, Key>, encrypted: Buffer): Uint8Array {
  const colon = encrypted.indexOf(":");
  const sealed = encrypted.subarray(colon + 1);
  if (colon < 0 || sealed.length < nonceBytes + tagBytes) throw new Error("it is damaged");
  const name = encrypted.toString("utf8", 0, colon);
  const key = keys.get(name);
  if (!key) throw new Error(`the key "${name.slice(0, 32)}" is not in this program's key file; add the key and restart the program`);
  const cipher = createDecipheriv("aes-256-gcm", key.cipherKey, sealed.subarray(0, nonceBytes));
  cipher.setAAD(Buffer.from(name));
  cipher.setAuthTag(sealed.subarray(-tagBytes));
  try {
    return Buffer.concat([cipher.update(sealed.subarray(nonceBytes, -tagBytes)), cipher.final()]);
  } catch {
    throw new Error(`it is damaged, or the key "${name}" had a different secret when the payload was encrypted`);
  }
}
