// Tests the server's defaults for containers.
import { randomUUID } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import {
  applyContainerDefaults,
  applyDefaultDataDir,
  checkHealth,
  serveHealthSocket,
} from '../../../../src/commands/server/container.ts';
import { readServerOptions } from '../../../../src/server/config/options.ts';
import { scratch } from '../../../support/member.ts';

describe('--container-defaults', () => {
  const read = (argv: string[], env: Record<string, string> = {}) => {
    const { values } = applyContainerDefaults(
      readServerOptions({ argv, env, readFile: () => '{}', parseYaml: JSON.parse }),
    );
    return [values.get('data-dir'), values.get('listen-client-urls')];
  };

  it('puts the data into the volume and listens on all interfaces', () => {
    expect(read([])).toEqual(['/var/lib/tsetcd/data', ['http://0.0.0.0:2379']]);
  });

  it('is overridden per setting by flags and environment variables', () => {
    expect(read(['--data-dir=/data'])).toEqual(['/data', ['http://0.0.0.0:2379']]);
    const url = 'http://127.0.0.1:12379';
    expect(read([], { ETCD_LISTEN_CLIENT_URLS: url })).toEqual(['/var/lib/tsetcd/data', [url]]);
  });

  it('is ignored when a configuration file is used', () => {
    expect(read([], { ETCD_CONFIG_FILE: 'etcd.json' })[0]).toBe('');
  });
});

describe('TSETCD_DEFAULT_DATA_DIR', () => {
  const read = (...argv: string[]) =>
    applyDefaultDataDir(
      readServerOptions({ argv, env: {}, readFile: () => '{}', parseYaml: JSON.parse }),
      'data',
    ).values.get('data-dir');

  it('applies unless a data directory is set', () => {
    expect({ unset: read('--name=m1'), set: read('--data-dir=/own') }).toEqual({ unset: 'data', set: '/own' });
  });

  it("yields to etcd's default directory if that exists", () => {
    const name = join(scratch().dir, 'm1');
    mkdirSync(`${name}.etcd`);
    expect(read(`--name=${name}`)).toBe('');
  });
});

describe.runIf(process.platform === 'linux')('--check-health', () => {
  type Member = Parameters<typeof serveHealthSocket>[0];
  const createPath = (): string => `\0tsetcd-test-${randomUUID()}`;

  function serve(alarms: readonly object[], linearizableRead: (done: (error?: Error) => void) => void): string {
    const path = createPath();
    const member = { alarms: { list: () => alarms }, linearizableRead } as unknown as Member;
    onTestFinished(serveHealthSocket(member, silentLog, path));
    return path;
  }

  it('passes when a linearizable read succeeds', async () => {
    expect(await checkHealth(serve([], (done) => done()))).toEqual({ isHealthy: true, text: 'healthy' });
  });

  it.each<[string, () => string]>([
    ['alarm NOSPACE', () => serve([{ alarm: 1 }], (done) => done())],
    ['no leader', () => serve([], (done) => done(new Error('no leader')))],
    ['no member serves here', createPath],
  ])('fails with the reason: %s', async (reason, findPath) => {
    expect(await checkHealth(findPath())).toEqual({ isHealthy: false, text: expect.stringContaining(reason) });
  });

  it('fails when the read does not finish in time', async () => {
    const path = serve([], () => undefined);
    expect(await checkHealth(path, 20)).toEqual({ isHealthy: false, text: expect.stringContaining('timed out') });
  });
});
