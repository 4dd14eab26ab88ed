import { describe, expect, it } from 'vitest';
import { configFromArgs } from '../bootstrap/harness.ts';

describe.each([
  ['', 'listen-client-urls'],
  ['', 'listen-metrics-urls'],
  ['peer-', 'listen-peer-urls'],
])('--%sclient-cert-auth with --%s', (prefix, urls) => {
  const build = (scheme: string, ...flags: string[]) =>
    configFromArgs([
      ...['client-cert-auth', ...flags].map((flag) => `--${prefix}${flag}`),
      `--${urls}=${scheme}://127.0.0.1:1`,
      '--advertise-client-urls=http://127.0.0.1:1',
    ]);
  const files = ['cert-file=m.crt', 'key-file=m.key'];

  it.each([[files], [['auto-tls']]])('is refused on https without a CA file, with %j', (flags) => {
    expect(() => build('https', ...flags)).toThrow(`needs --${prefix}trusted-ca-file`);
  });

  it('is accepted with a CA file, and on http', () => {
    expect(() => build('https', ...files, 'trusted-ca-file=ca.crt')).not.toThrow();
    expect(() => build('http', ...files)).not.toThrow();
  });
});
