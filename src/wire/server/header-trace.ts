/**
 * Prints the header fields of HTTP/2 requests, to find out what a client really sends. While
 * disabled, it costs one comparison for each new field.
 */
export type HeaderTrace = (name: string, value: string, sensitive: boolean) => void;

let current: HeaderTrace | undefined;

/** Sets or clears the trace for connections that are accepted from now on. */
export function setHeaderTrace(trace: HeaderTrace | undefined): void {
  current = trace;
}

export function getHeaderTrace(): HeaderTrace | undefined {
  return current;
}

/** Whether `GODEBUG` enables the trace, as for a Go program: `http2debug=2`, alone or in a list. */
export function wantsHeaderTrace(godebug: string | undefined): boolean {
  return (godebug ?? '').split(',').some((setting) => setting.trim() === 'http2debug=2');
}

/**
 * Formats a line like Go's. `at` is in ms since the epoch; the printed time is local, as in Go's
 * log.
 */
export function formatHeaderTraceLine(at: number, name: string, value: string, sensitive: boolean): string {
  const d = new Date(at);
  const two = (n: number): string => String(n).padStart(2, '0');
  const day = `${d.getFullYear()}/${two(d.getMonth() + 1)}/${two(d.getDate())}`;
  const time = `${two(d.getHours())}:${two(d.getMinutes())}:${two(d.getSeconds())}`;
  const field = `${JSON.stringify(name)} = ${JSON.stringify(value)}${sensitive ? ' (sensitive)' : ''}`;
  return `${day} ${time} http2: decoded hpack field header field ${field}\n`;
}
