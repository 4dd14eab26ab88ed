/**
 * Parses and formats durations like Go: `1h0m0s`, `300ms`, `1.5s`. etcd's flags, logs and outputs
 * use this form.
 */

const unitNs: Readonly<Record<string, number>> = {
  ns: 1,
  us: 1e3,
  µs: 1e3,
  μs: 1e3,
  ms: 1e6,
  s: 1e9,
  m: 60e9,
  h: 3600e9,
};
/** The longest duration in Go: 63 bits of nanoseconds. */
const nsMax = 9.223372036854775e18;

/**
 * Parses a duration to milliseconds, or returns Go's error message. Every number except `0` needs a
 * unit.
 */
export function parseDurationOrError(text: string): number | string {
  const quoted = JSON.stringify(text);
  const sign = text.startsWith('-') ? -1 : 1;
  let rest = text.replace(/^[+-]/, '');
  if (rest === '0') return 0;
  if (rest === '') return `time: invalid duration ${quoted}`;
  let ns = 0;
  while (rest !== '') {
    const number = /^(\d+(?:\.\d*)?|\.\d+)/.exec(rest)?.[0];
    if (number === undefined) return `time: invalid duration ${quoted}`;
    rest = rest.slice(number.length);
    const unit = /^[^0-9.]+/.exec(rest)?.[0];
    if (unit === undefined) return `time: missing unit in duration ${quoted}`;
    rest = rest.slice(unit.length);
    const scale = unitNs[unit];
    if (scale === undefined) return `time: unknown unit ${JSON.stringify(unit)} in duration ${quoted}`;
    ns += Number(number) * scale;
  }
  return ns > nsMax ? `time: invalid duration ${quoted}` : (sign * ns) / 1e6;
}

/** Returns milliseconds, or undefined if the text is not a valid duration. */
export function parseDuration(text: string): number | undefined {
  const ms = parseDurationOrError(text);
  return typeof ms === 'string' ? undefined : ms;
}

/** Formats milliseconds like Go: in the largest suitable unit below one second, otherwise as `XhYmZs`. */
export function formatDuration(ms: number): string {
  const ns = BigInt(Math.round(ms * 1e6));
  if (ns === 0n) return '0s';
  if (ns < 0n) return `-${formatDuration(-ms)}`;
  const fraction = (value: bigint, scale: bigint): string => {
    const digits = String(value % scale)
      .padStart(String(scale).length - 1, '0')
      .replace(/0+$/, '');
    return `${value / scale}${digits === '' ? '' : `.${digits}`}`;
  };
  if (ns < 1000n) return `${ns}ns`;
  if (ns < 1_000_000n) return `${fraction(ns, 1000n)}µs`;
  if (ns < 1_000_000_000n) return `${fraction(ns, 1_000_000n)}ms`;
  const minutes = ns / 60_000_000_000n;
  const seconds = `${fraction(ns % 60_000_000_000n, 1_000_000_000n)}s`;
  if (minutes === 0n) return seconds;
  return minutes < 60n ? `${minutes}m${seconds}` : `${minutes / 60n}h${minutes % 60n}m${seconds}`;
}
