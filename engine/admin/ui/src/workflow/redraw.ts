// When a canvas has to be drawn again. Unlike SVG, it follows neither the theme nor a signal by itself.
import { effect, type ReadonlySignal } from "@preact/signals";

/** Changes within this time are drawn together. */
const REDRAW_DELAY_MS = 120;

/** Returns the values of custom properties, such as "--accent", as colours that a canvas understands. */
export function coloursOf<Name extends string>(canvas: Element, names: readonly Name[], prefix = "--"): Record<Name, string> {
  const probe = document.createElement("i");
  probe.hidden = true;
  canvas.parentElement!.append(probe);
  const colours = names.map((name) => {
    probe.style.color = `var(${prefix}${name})`;
    return [name, getComputedStyle(probe).color];
  });
  probe.remove();
  return Object.fromEntries(colours) as Record<Name, string>;
}

/** Calls draw whenever the user or the system changes the theme. It returns a function that stops this. */
export function redrawOnThemeChange(draw: () => void): () => void {
  const chosenTheme = new MutationObserver(draw);
  chosenTheme.observe(document.documentElement, { attributes: true, attributeFilter: ["data-theme"] });
  const systemTheme = matchMedia("(prefers-color-scheme: dark)");
  systemTheme.addEventListener("change", draw);
  return () => {
    chosenTheme.disconnect();
    systemTheme.removeEventListener("change", draw);
  };
}

/** Calls draw now, after a change of the theme, and soon after a change of a signal. It returns a function that stops this. */
export function keepDrawn(draw: () => void, signals: readonly ReadonlySignal<unknown>[]): () => void {
  let redrawTimer = 0;
  const redraw = (): void => {
    redrawTimer = 0;
    draw();
  };
  const stopEffect = effect(() => {
    for (const signal of signals) void signal.value; // reading it subscribes to it
    if (redrawTimer === 0) redrawTimer = window.setTimeout(redraw, REDRAW_DELAY_MS);
  });
  const stopTheme = redrawOnThemeChange(draw);
  draw();
  return () => {
    stopEffect();
    stopTheme();
    window.clearTimeout(redrawTimer);
  };
}
