// The probe runs in each document of the tests, before the page's own script. It knows which
// calls are under way, and it can hold the page still. It changes when the page draws, but not what.
(() => {
  const calls = new Set();
  const track = (promise) => {
    const over = promise.then(() => calls.delete(over), () => calls.delete(over));
    calls.add(over);
    return promise;
  };
  // A call lasts until its answer has been read. A stream counts until it has begun.
  const { fetch } = window;
  const { text } = Response.prototype;
  window.fetch = (...args) => track(fetch(...args));
  Response.prototype.text = function () { return track(text.call(this)); };

  // Preact draws every change in a microtask. While the page is held, these wait, except for
  // those that the mouse itself causes: a page that moves under a pressed button has a fault.
  let held;
  const { queueMicrotask } = window;
  window.queueMicrotask = (draw) => {
    const byInput = window.event instanceof UIEvent;
    queueMicrotask(() => (held && !byInput ? held.push(draw) : draw()));
  };
  const hold = () => { held ??= []; };
  const release = () => {
    held?.forEach((draw) => queueMicrotask(draw));
    held = undefined;
  };

  // A toast goes after 6 or 12 seconds, which a test on a busy machine can miss. So it stays
  // until the next click, or until a test waits for it to go.
  const overdueToasts = [];
  const { setTimeout } = window;
  window.setTimeout = (run, ms, ...args) => setTimeout(ms === 6000 || ms === 12_000 ? () => overdueToasts.push(run) : run, ms, ...args);
  const closeOverdueToasts = () => overdueToasts.splice(0).forEach((close) => close());

  // Preact runs effects in a timer that it sets in the next frame. They bind keys, open
  // dialogs and start calls.
  const effects = () => new Promise((done) => requestAnimationFrame(() => setTimeout(() => setTimeout(done))));

  /** Waits until no call is under way, and the page has drawn and acted on all answers. */
  const settle = async () => {
    do {
      await Promise.all(calls);
      await effects();
    } while (calls.size > 0);
  };

  /** Waits for a change of the document, but only briefly, since focus and address change without one. */
  const change = () => new Promise((done) => {
    const end = () => {
      observer.disconnect();
      clearTimeout(timer);
      done();
    };
    const observer = new MutationObserver(end);
    const timer = setTimeout(end, 100);
    observer.observe(document, { subtree: true, childList: true, attributes: true, characterData: true });
  });

  const describe = (e) => `${e.nodeName} ${e.getAttribute("aria-label") ?? e.textContent.slice(0, 60)}`;

  /** Returns the middle of an element, and what prevents a click there. */
  const locate = (element) => {
    if (!element) return { obstacle: "it is not there" };
    if (element.disabled) return { obstacle: "it is disabled" };
    const box = element.getBoundingClientRect();
    // The browser reports clicks at whole pixels.
    const [x, y] = [Math.floor(box.x + box.width / 2), Math.floor(box.y + box.height / 2)];
    const top = document.elementFromPoint(x, y);
    if (!top) return { obstacle: "it is not on the screen" };
    return element.contains(top) ? { x, y } : { obstacle: `it is covered by ${describe(top)}` };
  };

  let miss = "";

  window.probe = {
    settle,
    release,
    closeOverdueToasts,

    /** Settles the page, and holds it still until release. */
    async hold() {
      await settle();
      hold();
      await effects();
    },

    /** Reports whether a condition holds now or after the next change, which saves the tests many questions. */
    async holds(condition) {
      if (condition()) return true;
      await change();
      return Boolean(condition());
    },

    /** Returns where to click an element. Unless there is an obstacle, the page is held until endClick. */
    async aim(find) {
      let spot;
      try {
        await this.hold();
        const element = find();
        if (element && locate(element).obstacle) {
          element.scrollIntoView({ block: "center", inline: "nearest" });
          await effects();
        }
        spot = locate(element);
        if (spot.obstacle) {
          if (!element?.closest(".toast")) closeOverdueToasts(); // One may cover the element.
          return spot;
        }
        miss = "the page got no click";
        addEventListener("click", ({ target }) => {
          miss = element.contains(target) ? "" : `it hit ${describe(target)}`;
          closeOverdueToasts();
        }, { capture: true, once: true });
        return spot;
      } finally {
        if (!spot || spot.obstacle) release();
      }
    },

    /** Releases the page, and says how the click has missed, if it has. */
    endClick() {
      release();
      return miss;
    },
  };
})();
