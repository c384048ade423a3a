import type { JSX } from "preact";

/** A name that wraps after its dots, slashes, colons and underscores, and not inside its words. */
export function LongName({ text }: { text: string }): JSX.Element {
  return <>{text.split(/(?<=[./:_])(?![./:_])/).map((part, i) => (i > 0 ? <><wbr />{part}</> : part))}</>;
}
