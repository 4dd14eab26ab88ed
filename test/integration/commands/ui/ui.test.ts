// Tests the `ui` command: its listen address, its access control, and its start-up errors.
import { join } from 'node:path';
import { copyFileSync, writeFileSync } from 'node:fs';
import { connect as connectTls } from 'node:tls';
import { beforeAll, describe, expect, it } from 'vitest';
import { connectHttp2 } from '../../../../src/wire/client/http2-channel.ts';
import { serveConsole, type ServeConsoleOptions } from '../../../../src/commands/ui/serve.ts';
import { TestCA, type CertKeyPair } from '../../../support/certificates.ts';
import { CliFixture, type RunningCli } from '../../../support/command-line.ts';
import { httpGet, scratch } from '../../../support/member.ts';
import { exitsWith, parseFailure, jsonErrors, withReason } from '../../../support/error-reason.ts';

const temp = scratch();
let cli: CliFixture;
let pair: CertKeyPair;
beforeAll(async () => {
  cli = await CliFixture.open();
  pair = new TestCA(join(temp.dir, 'ca')).issue('page', { san: 'IP:127.0.0.1' });
});

const served = async (...words: string[]): Promise<{ readonly line: RunningCli; readonly url: string }> => {
  const line = cli.start(['ui', ...words]);
  await line.waitForOutput('\n');
  return { line, url: line.stdout.trimEnd() };
};

describe('tsetcd ui', () => {
  it('prints a URL with an access token, and serves until interrupted', async () => {
    const { line, url } = await served();
    expect(url).toMatch(/^http:\/\/127\.0\.0\.1:[1-9]\d*\/#token=\S{16,}$/);
    const page = url.replace(/#.*/, '');
    expect(await httpGet(page)).toMatchObject({
      status: 200,
      body: expect.stringContaining('<title>console</title>') as string,
    });
    line.interrupt();
    expect(await line.done).toMatchObject({ code: 0, stderr: '' });
    await expect(httpGet(page)).rejects.toThrow();
  });

  it('--login prints a URL without a token', async () => {
    const { line, url } = await served('--login');
    expect(url).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/$/);
    line.interrupt();
    expect((await line.done).code).toBe(0);
  });

  it('prints instructions on a terminal', async () => {
    const line = cli.start(['ui'], { terminal: true });
    await line.waitForOutput('\n');
    line.interrupt();
    expect((await line.done).stderr).toBe('Open this address in a browser. Ctrl-C stops it.\n');
  });

  it('--public-url prints that URL without a token', async () => {
    const { line, url } = await served('--public-url=https://console.test');
    expect(url).toBe('https://console.test/');
    line.interrupt();
    expect((await line.done).code).toBe(0);
  });

  it.each([
    [['x'], exitsWith(128, 'unexpectedArguments')],
    [['--listen=8080'], exitsWith(128, 'invalidListenAddress', '"8080"', 'HOST:PORT')],
    [['--listen=0.0.0.0:0'], exitsWith(128, 'tlsRequired', '0.0.0.0', '--listen-cert', '--listen-key', 'ssh -L')],
    [['--public-url=console.test'], exitsWith(128, 'invalidPublicUrl', '--public-url', '"console.test"')],
    [
      ['--public-url=https://console.test/ui'],
      exitsWith(128, 'invalidPublicUrl', '--public-url', '"https://console.test/ui"'),
    ],
    [['--listen-cert=a'], exitsWith(128, 'incompleteKeyPair', '--listen-cert', '--listen-key')],
    [['--listen-key=a'], exitsWith(128, 'incompleteKeyPair', '--listen-cert', '--listen-key')],
  ])('%j is refused', async (words, failure) => {
    const result = await cli.run([jsonErrors, 'ui', ...words]);
    expect([parseFailure(result), result.stdout]).toEqual([failure, '']);
  });
});

describe("the console's HTTP server", () => {
  const options = (more: Partial<ServeConsoleOptions> = {}): ServeConsoleOptions => ({
    client: { endpoints: cli.member.endpoints, connect: connectHttp2 },
    address: { host: '127.0.0.1', port: 0 },
    ...{
      cert: '',
      key: '',
      readOnly: false,
      login: false,
      publicUrl: '',
      open: false,
      program: 'tsetcd',
      warn: () => undefined,
    },
    ...more,
  });
  const addressOf = async (more: Partial<ServeConsoleOptions>): Promise<string> => {
    const page = await serveConsole(options(more));
    await page.close();
    return page.url.replace(/:\d+\//, ':PORT/').replace(/token=.*/, 'token');
  };

  it('builds its URL from the listen address, and requires TLS on all interfaces', async () => {
    expect(await addressOf({})).toBe('http://127.0.0.1:PORT/#token');
    expect(await addressOf({ address: { host: 'localhost', port: 0 } })).toBe('http://localhost:PORT/#token');
    expect(await addressOf(pair)).toBe('https://127.0.0.1:PORT/#token');
    await expect(addressOf({ address: { host: '', port: 0 } })).rejects.toEqual(
      withReason('tlsRequired', 'every address'),
    );
  });

  it('serves a renewed certificate without a restart', async () => {
    const [cert, key] = [join(temp.dir, 'renewed.pem'), join(temp.dir, 'renewed.key')];
    const use = (one: CertKeyPair): void => {
      copyFileSync(one.cert, cert);
      copyFileSync(one.key, key);
    };
    use(pair);
    const page = await serveConsole(options({ cert, key }));
    const nameShown = (): Promise<unknown> =>
      new Promise((resolve, reject) => {
        const socket = connectTls(
          { host: '127.0.0.1', port: Number(new URL(page.url).port), rejectUnauthorized: false },
          () => {
            resolve(socket.getPeerCertificate().subject.CN);
            socket.destroy();
          },
        ).on('error', reject);
      });
    try {
      expect(await nameShown()).toBe('page');
      use(new TestCA(join(temp.dir, 'later')).issue('later', { san: 'IP:127.0.0.1' }));
      expect(await nameShown()).toBe('later');
    } finally {
      await page.close();
    }
  });

  it('fails on an unusable certificate or a port in use', async () => {
    const none = join(temp.dir, 'none');
    await expect(addressOf({ cert: none, key: none })).rejects.toEqual(
      withReason('unusableCertificate', `open ${none}: no such file`),
    );
    writeFileSync(none, 'text');
    await expect(addressOf({ cert: none, key: pair.key })).rejects.toEqual(withReason('unusableCertificate'));
    const port = Number(new URL(cli.member.endpoints[0] ?? '').port);
    await expect(addressOf({ address: { host: '127.0.0.1', port } })).rejects.toEqual(
      withReason('listenFailed', `127.0.0.1:${port}`, 'EADDRINUSE'),
    );
  });
});
