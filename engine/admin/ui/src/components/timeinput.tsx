import type { JSX } from "preact";
import { INCOMPLETE_TIME } from "../form.ts";

interface Props {
  value: string;
  set: (value: string) => void;
  autoFocus?: boolean;
}

/** An input for a date with a time. A partial entry causes no input event, so it is also read after each key. */
export function TimeInput({ value, set, ...others }: Props): JSX.Element {
  const read = ({ currentTarget: input }: { currentTarget: HTMLInputElement }): void => {
    const entered = input.validity.badInput ? INCOMPLETE_TIME : input.value;
    // The browser omits seconds that are zero, which is no edit.
    if (entered !== value && `${entered}:00` !== value) set(entered);
  };
  return <input {...others} type="datetime-local" step="1" value={value === INCOMPLETE_TIME ? "" : value} onInput={read} onKeyUp={read} onBlur={read} />;
}
