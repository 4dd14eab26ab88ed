/** Hooks for event listeners. */
import { useLayoutEffect, useRef } from 'preact/hooks';

/**
 * Returns a ref that always holds the `value` of the latest render. An event listener that is added only once can use
 * it to call the current callback.
 */
export function useLatest<T>(value: T): { readonly current: T } {
  const latest = useRef(value);
  latest.current = value;
  return latest;
}

/**
 * Listens to an event of the window while the component is shown. `useEffect` would add and remove the listener only
 * after the next paint, and so miss an event right after the first render.
 */
export function useListener<E extends Event>(type: string, listener: (event: E) => void): void {
  const latest = useLatest(listener);
  useLayoutEffect(() => {
    const listen = (event: Event): void => latest.current(event as E);
    addEventListener(type, listen);
    return () => removeEventListener(type, listen);
  }, []);
}
