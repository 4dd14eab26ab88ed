// Tests the call observer that feeds the gRPC metrics, over a connection and in process.
import { fileURLToPath } from 'node:url';
import { execFileSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { KV, Watch } from '../../../src/api/gen/methods.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { InProcessChannel } from '../../../src/wire/in-process.ts';
import type { GrpcCallObserver } from '../../../src/wire/server/observer.ts';
import { until } from '../../support/wait.mjs';
import { clock, connect, createHandlers, createHandlerLog, TestServer } from './fixture.ts';

function recorder(): { observer: GrpcCallObserver; log: string[] } {
  const log: string[] = [];
  return {
    log,
    observer: {
      method: ({ name }) => ({
        started: () => void log.push(`${name} started`),
        handled: (call, code, ms) => {
          expect(ms).toBeGreaterThanOrEqual(0);
          expect(call.method.name).toBe(name);
          log.push(`${name} handled ${code}`);
        },
        received: (bytes) => void log.push(`${name} received ${bytes}`),
        sent: (bytes) => void log.push(`${name} sent ${bytes}`),
      }),
    },
  };
}

describe.each(['http2', 'in-process'] as const)('call observer on the %s channel', (kind) => {
  it("is notified once of each call's start, messages and status", async () => {
    const { observer, log } = recorder();
    const server = await TestServer.start({ observer });
    const channel =
      kind === 'in-process'
        ? new InProcessChannel({ table: createHandlers(createHandlerLog()), clock, observer })
        : connect('http2', server);
    await channel.unary(KV.range, { key: utf8Bytes('abc') });
    await channel.unary(KV.range, { key: utf8Bytes('fail:x') }).catch(() => {});
    await channel.unary(KV.range, { key: utf8Bytes('parts:10') });
    const abort = new AbortController();
    const pending = channel.unary(KV.range, { key: utf8Bytes('hang:x') }, { signal: abort.signal }).catch(() => {});
    await until(() => log.at(-1) === 'Range received 8');
    abort.abort();
    await pending;
    await until(() => log.at(-1) === 'Range handled 1');
    expect(log.splice(0)).toEqual([
      ...['Range started', 'Range received 5', 'Range sent 2', 'Range handled 0'],
      ...['Range started', 'Range received 8', 'Range handled 9'],
      ...['Range started', 'Range received 10', 'Range sent 19', 'Range handled 0'],
      ...['Range started', 'Range received 8', 'Range handled 1'],
    ]);
    const stream = channel.stream(Watch.watch);
    stream.send({ createRequest: { key: utf8Bytes('a') } });
    stream.send({ createRequest: { key: utf8Bytes('end') } });
    await until(() => log.at(-1) === 'Watch handled 0');
    expect(log).toEqual(['Watch started', 'Watch received 5', 'Watch sent 5', 'Watch received 7', 'Watch handled 0']);
    channel.close();
    await server.stop();
  });
});

describe('start-up', () => {
  it('the http2 channel imports neither grpc-js, zlib nor server code', () => {
    const file = fileURLToPath(new URL('../../../src/wire/client/http2-channel.ts', import.meta.url));
    const build =
      "import { build } from 'esbuild'; const r = await build({ entryPoints: [process.argv[1]], bundle: true, write: false, metafile: true, platform: 'node', format: 'esm', packages: 'external' }); console.log(Object.values(r.metafile.outputs)[0].imports.map((i) => i.path).concat(Object.keys(r.metafile.inputs)).join(' '));";
    const out = execFileSync(process.execPath, ['--input-type=module', '-e', build, file], { encoding: 'utf8' });
    expect(out).not.toContain('grpc-js');
    expect(out).not.toContain('server-call');
    expect(out).not.toContain('node:zlib');
  });
});
