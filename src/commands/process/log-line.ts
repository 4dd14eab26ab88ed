/** Formats a structured log line for standard error, as in etcd's tools. */
export function formatToolLogLine(
  level: 'debug' | 'info' | 'warn' | 'error' | 'fatal',
  msg: string,
  fields: Readonly<Record<string, unknown>> = {},
): string {
  const ts = new Date().toISOString().replace('Z', '000Z');
  return `${JSON.stringify({ level, ts, logger: 'etcd-client', msg, ...fields })}\n`;
}
