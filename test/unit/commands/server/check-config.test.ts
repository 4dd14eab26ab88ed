import { describe, expect, it } from 'vitest';
import { explainConfig } from '../../../../src/commands/server/check-config.ts';
import { readServerOptions } from '../../../../src/server/config/options.ts';
import { parseConfigYaml } from '../../../../src/server/config/config-yaml.ts';

function explain(argv: readonly string[], env: Record<string, string> = {}, file = ''): string {
  const options = readServerOptions({ argv, env, readFile: () => file, parseYaml: parseConfigYaml });
  return explainConfig(options, { argv });
}

describe('--check-config', () => {
  it('shows the source of each value', () => {
    const text = explain(['--name', 'a', '--max-snapshots=3'], { ETCD_HEARTBEAT_INTERVAL: '50' });
    expect(text).toContain('no config file');
    expect(text).toContain('name = a  (--name; default "default")');
    expect(text).toContain('heartbeat-interval = 50  (ETCD_HEARTBEAT_INTERVAL; default "100")');
    expect(text).toContain('--max-snapshots is deprecated');
    expect(text).toContain('The configuration is valid');
  });

  it('lists the flags and variables that are ignored because of a config file', () => {
    const text = explain(['--config-file=x.yml', '--name', 'a'], { ETCD_PRE_VOTE: 'false' }, 'heartbeat-interval: 60');
    expect(text).toContain('Configuration read from x.yml.');
    expect(text).toContain('Ignored, because a configuration file is used: --name, ETCD_PRE_VOTE.');
    expect(text).toContain('heartbeat-interval = 60  (heartbeat-interval; default "100")');
    expect(text).not.toContain('name = a');
  });

  it('reports an unrecognized environment variable', () => {
    expect(explain([], { ETCD_LISTEN_CLIENT_URL: 'x' })).toContain(
      'unrecognized environment variable: ETCD_LISTEN_CLIENT_URL=x',
    );
  });

  it('shows file-only settings, and reports unrecognized keys', () => {
    const text = explain(
      ['--config-file=x.yml'],
      {},
      'client-transport-security: { allowed-cn: [root], allowed-cns: [bob] }',
    );
    expect(text).toContain('client-cert-allowed-cn = root  (client-transport-security.allowed-cn; default "")');
    expect(text).toContain('unrecognized key in the configuration file: client-transport-security.allowed-cns');
  });

  const explainFile = (file: string): string => explain(['--config-file=x.yml'], {}, file);

  it.each(['24h', '"1440m"', '86400000000000'])('shows scrub-interval: %s as a day, with its unit', (value) => {
    const text = explainFile(`scrub-interval: ${value}`);
    expect(text).toContain('  scrub-interval = 86400000 ms, or 24h0m0s  (scrub-interval; default "24h0m0s")');
    expect(text).not.toContain('Warnings');
  });

  it.each([
    [
      '--scrub-interval=24h',
      'scrub-interval = 86400000  (--scrub-interval; default "24h0m0s"; set to 86400000 ms, or 24h0m0s)',
    ],
    ['--corrupt-check-time=0', 'corrupt-check-time = 0  (--corrupt-check-time; default "0s"; set to 0 ms)'],
  ])('shows %s as a bare number for scripts, and with its unit after the default', (flag, line) => {
    expect(explain([flag])).toContain(`  ${line}\n`);
  });

  it("shows one of etcd's durations from a file as a bare number, too", () => {
    expect(explainFile('grpc-keepalive-timeout: 30000000000')).toContain(
      '  grpc-keepalive-timeout = 30000  (grpc-keepalive-timeout; default "20s"; set to 30000 ms, or 30s)\n',
    );
  });

  it('shows a warning without its event name', () => {
    expect(explainFile('scrub-interval: 1ms')).toContain('means nanoseconds\n');
  });

  it.each([
    ['86400', true],
    ['999ms', true],
    ['1s', false],
    ['0', false],
  ])('warns of scrub-interval: %s only below a second', (value, isWarned) => {
    expect(explainFile(`scrub-interval: ${value}`).includes('almost without a pause')).toBe(isWarned);
  });

  it("rejects a duration without a unit, and a unit for one of etcd's keys", () => {
    expect(() => explainFile('scrub-interval: "86400"')).toThrow('such as 24h');
    expect(() => explainFile('corrupt-check-time: 24h')).toThrow('of type time.Duration');
  });

  it.each(['[a/, b/]', 'a/,b/'])('accepts audit-log-prefixes: %s', (value) => {
    expect(explainFile(`audit-log-path: audit.log\naudit-log-prefixes: ${value}`)).toContain('prefixes = a/,b/  (');
  });

  it('rejects a configuration that would fail at startup', () => {
    expect(() => explain(['--heartbeat-interval=900'])).toThrow('at least as 5 times');
  });
});
