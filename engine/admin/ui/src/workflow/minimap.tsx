// A small map of the whole graph, with a frame around the visible part. It is drawn only while some of the graph is out of view.
import type { JSX } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { tones } from "../state.ts";
import { visibleRect } from "./camera.ts";
import type { Rect } from "./graph.ts";
import { sharesOf } from "./status.ts";
import type { Scene } from "./model.ts";
import type { Plane } from "./plane.ts";
import { opacityOf } from "./mosaic.ts";
import { coloursOf, keepDrawn } from "./redraw.ts";

const MAX_WIDTH_PX = 176;
const MAX_HEIGHT_PX = 110;

export function Minimap({ scene, rects, graphBounds, plane }: { scene: Scene; rects: readonly Rect[]; graphBounds: Rect; plane: Plane }): JSX.Element | null {
  const canvas = useRef<HTMLCanvasElement>(null);
  const maxWidth = Math.min(MAX_WIDTH_PX, plane.screen.value.w / 3); // a narrow screen has little to spare
  const k = Math.min(maxWidth / Math.max(1, graphBounds.w), MAX_HEIGHT_PX / Math.max(1, graphBounds.h));
  const [w, h] = [Math.max(24, graphBounds.w * k), Math.max(14, graphBounds.h * k)];
  const view = visibleRect(plane.camera.value, plane.screen.value);
  const isPartlyVisible = view.x > graphBounds.x + 4 || view.y > graphBounds.y + 4 || view.x + view.w < graphBounds.x + graphBounds.w - 4 || view.y + view.h < graphBounds.y + graphBounds.h - 4;
  const frame = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const c = canvas.current;
    if (!c || !isPartlyVisible) return undefined;
    const scale = window.devicePixelRatio || 1;
    c.width = Math.ceil(w * scale);
    c.height = Math.ceil(h * scale);
    c.style.width = `${w}px`;
    c.style.height = `${h}px`;
    const draw = (): void => {
      const context = c.getContext("2d");
      if (!context) return;
      const colours = { ...coloursOf(c, tones, "--state-"), ...coloursOf(c, ["text"]) };
      context.setTransform(scale * k, 0, 0, scale * k, -graphBounds.x * scale * k, -graphBounds.y * scale * k);
      context.clearRect(graphBounds.x, graphBounds.y, graphBounds.w, graphBounds.h);
      for (const card of scene.graph.cards) {
        const r = rects[card.index]!;
        const status = scene.statuses[card.index]!.peek();
        const h = Math.max(r.h, 1.2 / k);
        if (card.isBox) {
          context.fillStyle = colours.text;
          context.globalAlpha = 0.12;
          context.fillRect(r.x, r.y, r.w, h);
          continue;
        }
        for (const s of sharesOf(status)) {
          context.fillStyle = colours[s.tone];
          context.globalAlpha = opacityOf(s.tone);
          context.fillRect(r.x + s.from * r.w, r.y, (s.to - s.from) * r.w, h);
        }
      }
      context.globalAlpha = 1;
    };
    return keepDrawn(draw, scene.statuses);
  }, [scene, rects, w, h, isPartlyVisible]);
  useEffect(() => {
    const f = frame.current;
    if (!f) return;
    const [x, y] = [Math.max(0, (view.x - graphBounds.x) * k), Math.max(0, (view.y - graphBounds.y) * k)];
    f.style.transform = `translate(${x}px, ${y}px)`;
    f.style.width = `${Math.max(4, Math.min(w - x, (view.x + view.w - graphBounds.x) * k - x))}px`;
    f.style.height = `${Math.max(4, Math.min(h - y, (view.y + view.h - graphBounds.y) * k - y))}px`;
  });
  if (!isPartlyVisible) return null;
  const centreOnPointer = (e: PointerEvent): void => {
    if (e.type === "pointermove" && e.buttons === 0) return;
    const box = canvas.current!.getBoundingClientRect();
    const p = { x: graphBounds.x + (e.clientX - box.left) / k, y: graphBounds.y + (e.clientY - box.top) / k, w: 0, h: 0 };
    const c = plane.camera.peek();
    const s = plane.screen.peek();
    plane.move({ k: c.k, x: s.w / 2 - p.x * c.k, y: s.h / 2 - p.y * c.k });
    (e.currentTarget as HTMLElement).setPointerCapture(e.pointerId);
  };
  return (
    <div class="wf-minimap" data-still="" aria-hidden="true" onPointerDown={centreOnPointer} onPointerMove={centreOnPointer}>
      <canvas ref={canvas} />
      <div class="wf-frame" ref={frame} />
    </div>
  );
}
