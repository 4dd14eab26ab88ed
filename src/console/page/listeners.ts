/** Hooks for event listeners. */
import { useEffect, useRef } from 'preact/hooks';

/** Lets a listener that is added only once call the function of the latest render. */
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
