/** Parses `--quota-prefix-bytes`. */
import { ConfigError } from './config-error.ts';

/** Maximum number of quotas. Every write is compared with each. */
const quotasMax = 1000;

/** Returns the quota in bytes by prefix. A prefix may contain `=`. @throws ConfigError */
export function parsePrefixQuotas(items: readonly string[]): ReadonlyMap<string, number> {
  const quotas = new Map<string, number>();
  for (const item of items) {
    const invalid = (why: string): ConfigError =>
      new ConfigError('verify', `invalid --quota-prefix-bytes ${JSON.stringify(item)}: ${why}`);
    const [, prefix, bytes] = /^(.+)=([1-9]\d{0,14})$/s.exec(item) ?? [];
    if (prefix === undefined)
      throw invalid('expected a prefix and a positive number of bytes, as in team-a/=100000000');
    if (prefix.trim() !== prefix) throw invalid('the prefix begins or ends with a space');
    if (quotas.has(prefix)) throw invalid('this prefix already has a quota');
    if (quotas.size === quotasMax) throw invalid(`at most ${quotasMax} prefixes can have a quota`);
    quotas.set(prefix, Number(bytes));
  }
  return quotas;
}
