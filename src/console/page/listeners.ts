/** Hooks for event listeners. */
import { useEffect, useRef } from 'preact/hooks';

/**
 * Returns a ref that always holds the `value` of the latest render. An event listener that is added only once can use
 * it to call the current callback.
 */
export function useLatest<T>(value: T): { readonly current: T } {
  const latest = useRef(value);
  latest.current = value;
  return latest;
}

/** Listens to an event of the window while the component is shown. */
export function useListener<E extends Event>(type: string, listener: (event: E) => void): void {
  const latest = useLatest(listener);
  useEffect(() => {
    const listen = (event: Event): void => latest.current(event as E);
    addEventListener(type, listen);
    return () => removeEventListener(type, listen);
  }, []);
}
