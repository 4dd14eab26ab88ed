import type { RefObject } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';

/** Number of extra rows rendered above and below the visible ones. */
const overscanRows = 10;

/** Returns the range of rows to render, `[first, last)`. */
export function useVisibleRows(
  box: RefObject<HTMLDivElement | null>,
  count: number,
  rowHeightPx: number,
): readonly [number, number] {
  const [view, setView] = useState({ top: 0, height: innerHeight });
  useLayoutEffect(() => {
    const element = box.current;
    if (element === null) return;
    // Keep the state if only the height is smaller than assumed: enough rows are already rendered. This avoids a second
    // render at the start, since the first render assumes the height of the whole window.
    const measure = (): void =>
      setView((before) => {
        const [top, height] = [element.scrollTop, element.clientHeight];
        return before.top === top && before.height >= height ? before : { top, height };
      });
    const observer = new ResizeObserver(measure);
    observer.observe(element);
    element.addEventListener('scroll', measure, { passive: true });
    return () => {
      observer.disconnect();
      element.removeEventListener('scroll', measure);
    };
  }, []);
  const first = Math.max(0, Math.floor(view.top / rowHeightPx) - overscanRows);
  const last = Math.min(count, Math.ceil((view.top + view.height) / rowHeightPx) + overscanRows);
  return [first, last];
}
