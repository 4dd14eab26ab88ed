// Tests parsing and triggering failpoints.
import { request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import {
  FailpointError,
  Failpoints,
  createFailpointServer,
  failpointsFromEnv,
  parseLoopbackAddress,
  parseFailpoints,
  parseFailpointTerms,
} from '../../../src/host/failpoints.ts';
import { freePorts } from '../../support/member.ts';
import { withReason } from '../../support/error-reason.ts';

const points = (): Failpoints =>
  new Failpoints({
    names: ['a', 'b'],
    panic: (text) => {
      throw new Error(text);
    },
  });

describe('failpoint parser', () => {
  it('parses the count, percentage, action and value of each term', () => {
    expect(parseFailpointTerms('3*sleep("1s")->25%return("a->b")->off')).toEqual([
      { action: 'sleep', value: '1s', left: 3, percent: 100 },
      { action: 'return', value: 'a->b', left: Infinity, percent: 25 },
      { action: 'off', value: undefined, left: Infinity, percent: 100 },
    ]);
  });

  it.each(['', 'nope', 'sleep', 'sleep("soon")', 'return(x)', '1*', 'panic->', 'return("a'])(
    'rejects the malformed terms %j',
    (text) => {
      expect(() => parseFailpointTerms(text)).toThrow(FailpointError);
    },
  );

  it('splits a list of failpoints at semicolons outside quoted strings', () => {
    expect([...parseFailpoints('a=return("x;y");b=2*panic;')]).toEqual([
      ['a', 'return("x;y")'],
      ['b', '2*panic'],
    ]);
    expect([...parseFailpoints(';a=off')]).toEqual([['a', 'off']]);
    for (const bad of ['a', '=off']) expect(() => parseFailpoints(bad)).toThrow(withReason('failpointMalformed'));
  });
});

describe('Failpoints', () => {
  it("returns each term's value the configured number of times and counts hits", () => {
    const p = points();
    expect(p.hit('a')).toBeUndefined();
    p.enable('a', '2*return("x")->1*return(7)');
    expect([1, 2, 3, 4].map(() => p.hit('a'))).toEqual(['x', 'x', '7', undefined]);
    expect(p.status('a')).toEqual({ terms: '2*return("x")->1*return(7)', count: 4 });
    expect(p.disable('a')).toBe(true);
    expect(p.disable('a')).toBe(false);
    expect(p.hit('a')).toBeUndefined();
  });

  it('triggers a term with its configured probability, and accepts a 0.5 ms sleep', () => {
    const p = points();
    p.enable('a', '25%return("x")->return("y")');
    const random = vi.spyOn(Math, 'random');
    const at = (value: number): string | undefined => {
      random.mockReturnValue(value);
      return p.hit('a');
    };
    expect([at(0), at(0.2499), at(0.25), at(0.9999)]).toEqual(['x', 'x', 'y', 'y']);
    random.mockRestore();
    p.enable('a', 'sleep("0.5ms")');
    expect(p.hit('a')).toBeUndefined();
  });

  it('throws on a panic term', () => {
    const p = points();
    p.enable('a', 'panic("text")');
    expect(() => p.hit('a')).toThrow('failpoint panic: text');
  });

  it('blocks the thread in hit() and delays the callback in pass() on a sleep term', async () => {
    const p = points();
    p.enable('a', 'sleep(30)');
    const start = performance.now();
    p.hit('a');
    expect(performance.now() - start).toBeGreaterThan(25);
    let passed = false;
    const later = new Promise<void>((resolve) =>
      p.pass('a', () => {
        passed = true;
        resolve();
      }),
    );
    expect(passed).toBe(false);
    await later;
    p.disable('a');
    passed = false;
    p.pass('a', () => (passed = true));
    expect(passed).toBe(true);
  });

  it('refuses to enable an unknown failpoint', () => {
    expect(() => points().enable('c', 'panic')).toThrow(withReason('failpointUnknown', '"c"'));
  });
});

describe('failpoint HTTP server', () => {
  const p = points();
  const server = createFailpointServer(p);
  beforeAll(() => new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve)));
  afterAll(() => new Promise((resolve) => server.close(resolve)));

  const ask = (
    method: string,
    path: string,
    body = '',
    port = (server.address() as AddressInfo).port,
  ): Promise<[number, string]> =>
    new Promise((resolve, reject) => {
      const r = request({ method, path, host: '127.0.0.1', port, agent: false }, (response) => {
        let text = '';
        response.setEncoding('utf8').on('data', (d: string) => (text += d));
        response.on('end', () => resolve([response.statusCode ?? 0, text]));
      });
      r.on('error', reject);
      r.end(body);
    });

  it('lists, sets, counts and clears failpoints', async () => {
    expect(await ask('GET', '/')).toEqual([200, 'a=\nb=\n']);
    expect(await ask('PUT', '/a', 'return("v")')).toEqual([204, '']);
    p.hit('a');
    expect(await ask('GET', '/a')).toEqual([200, 'return("v")\n']);
    expect(await ask('GET', '/a/count')).toEqual([200, '1']);
    expect(await ask('PUT', '/failpoints', 'a=off;b=sleep(1)')).toEqual([204, '']);
    expect(await ask('GET', '/')).toEqual([200, 'a=off\nb=sleep(1)\n']);
    expect(await ask('DELETE', '/a')).toEqual([204, '']);
    expect((await ask('DELETE', '/a'))[0]).toBe(400);
    expect((await ask('GET', '/a'))[0]).toBe(404);
    expect((await ask('GET', '/c'))[0]).toBe(404);
    expect((await ask('PUT', '/a', 'bogus'))[0]).toBe(400);
    expect((await ask('PUT', '/c', 'panic'))[0]).toBe(400);
    expect((await ask('POST', '/a', 'panic'))[0]).toBe(405);
  });

  it('rejects a request body over 64 KiB', async () => {
    expect((await ask('PUT', '/a', 'x'.repeat(65_536)))[0]).toBe(400);
    await expect(ask('PUT', '/a', 'x'.repeat(65_537))).rejects.toThrow();
  });

  it('is configured by GOFAIL_* variables, ignoring unknown failpoint names', async () => {
    const [port] = await freePorts(1);
    const env = { GOFAIL_FAILPOINTS: 'walBeforeSync=return("x");unknown=panic', GOFAIL_HTTP: `127.0.0.1:${port}` };
    const made = await failpointsFromEnv(env);
    expect([made.hit('walBeforeSync'), made.status('unknown')]).toEqual(['x', undefined]);
    expect(await ask('GET', '/walBeforeSync/count', '', port)).toEqual([200, '1']);
    await expect(failpointsFromEnv(env)).rejects.toThrow('EADDRINUSE');
    for (const none of [{}, { GOFAIL_HTTP: '' }])
      expect((await failpointsFromEnv(none)).hit('walBeforeSync')).toBeUndefined();
    await expect(failpointsFromEnv({ GOFAIL_HTTP: 'failpoints.invalid:1' })).rejects.toThrow(
      withReason('failpointAddressNotLoopback'),
    );
  });

  it('accepts only a loopback listen address', () => {
    expect(parseLoopbackAddress('127.0.0.1:22381')).toEqual({ host: '127.0.0.1', port: 22381 });
    expect(parseLoopbackAddress('[::1]:1')).toEqual({ host: '::1', port: 1 });
    for (const bad of ['0.0.0.0:1', ':1', '10.0.0.1:1', 'failpoints.invalid:1', '127.0.0.1'])
      expect(() => parseLoopbackAddress(bad)).toThrow(withReason('failpointAddressNotLoopback'));
  });
});
