// Reads the files that "heddle codec add-key" writes. Errors quote nothing of a file, since any word may be a secret.
import { InvalidError, withLocation } from "../errors.js";

/** The content of a key file. */
export interface KeyFile {
  secrets: Map<string, Buffer>;
  /** The name of the key that encrypts, or "none". */
  inUse: string;
  /** The secret for the keys of `uniqueByArgs`. */
  hashSecret?: Buffer;
}

/** Parses the content of a key file. */
export function parseKeyFile(content: string | Uint8Array): KeyFile {
  const file: KeyFile = { secrets: new Map(), inUse: "" };
  for (const [i, line] of textOf(content).split(/\r\n?|\n/).entries()) {
    const words = line.replace(/#.*/s, "").match(/\S+/g);
    if (words) withLocation(`key file: line ${i + 1}`, () => parseLine(file, words));
  }
  if (file.secrets.size === 0) throw new InvalidError('key file: it contains no key; create one with "heddle codec add-key FILE"');
  if (file.inUse !== "none" && !file.secrets.has(file.inUse)) {
    throw new InvalidError(`key file: it needs a line "use NAME" with one of ${[...file.secrets.keys(), "none"].join(", ")}`);
  }
  return file;
}

// Some editors and shells on Windows save text as UTF-16.
function textOf(content: string | Uint8Array): string {
  if (typeof content === "string") return content;
  if (!ArrayBuffer.isView(content)) throw new InvalidError("key file: pass its content, as a string or as bytes");
  if (content[0] === 0xff && content[1] === 0xfe) return new TextDecoder("utf-16le").decode(content);
  if (content[0] === 0xfe && content[1] === 0xff) return new TextDecoder("utf-16be").decode(content);
  return new TextDecoder().decode(content);
}

function parseLine(file: KeyFile, words: string[]): void {
  const [keyword, first = "", second = ""] = words;
  if ((keyword === "use" && file.inUse) || (keyword === "hash" && file.hashSecret)) {
    throw new InvalidError(`an earlier line begins with "${keyword}" too; keep only one of the two lines`);
  } else if (keyword === "use" && words.length === 2) {
    file.inUse = first;
  } else if (keyword === "hash" && words.length === 2) {
    file.hashSecret = parseSecret(first);
  } else if (keyword !== "key" || words.length !== 3) {
    throw new InvalidError('it is not "key NAME SECRET", "use NAME" or "hash SECRET"; pass the content of the file, and not its path');
  } else if (!/^[\w.-]{1,32}$/.test(first) || first === "none") {
    throw new InvalidError('the name of a key must be 1 to 32 letters, digits or characters from ._-, and not "none"');
  } else if (file.secrets.has(first)) {
    throw new InvalidError("an earlier key has the same name; keep the one that encrypted your payloads");
  } else {
    file.secrets.set(first, parseSecret(second));
  }
}

function parseSecret(text: string): Buffer {
  if (!/^[A-Za-z0-9+/]{43}=$/.test(text)) throw new InvalidError("the secret is not 32 bytes in base64; copy the whole line again");
  return Buffer.from(text, "base64");
}
