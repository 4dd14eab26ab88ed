import { describe, expect, it } from 'vitest';
import { createPprofHandler } from '../../../../src/server/http/pprof.ts';
import { sleep } from '../../../support/wait.mjs';
import { type FakeRequestOptions, FakeRequest, FakeResponse } from './support.ts';

let level = 'info';
const log = {
  level: () => level,
  setLevel: (to: string) => {
    if (!['debug', 'info'].includes(to)) return false;
    level = to;
    return true;
  },
};
const serve = createPprofHandler({ argv: ['etcd', '--name=a'], log });

function begin(path: string, asked?: FakeRequestOptions): { request: FakeRequest; response: FakeResponse } {
  const [request, response] = [new FakeRequest(path, asked), new FakeResponse()];
  serve(request, response);
  return { request, response };
}

describe('/debug/pprof/', () => {
  it.each([
    ['', 200, 'Profiles of V8'],
    ['cmdline', 200, 'etcd\0--name=a'],
    ['goroutine?debug=1', 200, '\n'],
    ['mutex', 404, 'no mutex profile in Node: there are no locks\n'],
    ['nope', 404, 'Unknown profile\n'],
    ['profile?seconds=0', 400, 'seconds must be above 0 and at most 600\n'],
    ['profile?seconds=-1', 400, 'seconds must be'],
    ['heap?seconds=601', 400, 'seconds must be'],
    ['heap?seconds=x', 400, 'seconds must be'],
  ])('answers GET "%s" with %i and POST with 405', (kind, status, text) => {
    const { response } = begin(`/debug/pprof/${kind}`);
    expect(response.result).toEqual({ status, text: expect.stringContaining(text) as string });
    expect(response.headers['content-type']).toBe(
      kind === '' ? 'text/html; charset=utf-8' : 'text/plain; charset=utf-8',
    );
    expect(begin(`/debug/pprof/${kind}`, { method: 'POST' }).response.status).toBe(405);
  });

  it.each([
    ['profile', 'tsetcd.cpuprofile', 'samples'],
    ['heap', 'tsetcd.heapprofile', 'head'],
    ['allocs', 'tsetcd.heapprofile', 'head'],
  ])('records "%s" until the client disconnects, and rejects a concurrent profile', async (kind, file, part) => {
    const { request, response } = begin(`/debug/pprof/${kind}${kind === 'heap' ? '' : '?seconds=600'}`);
    const other = begin('/debug/pprof/heap?seconds=0.01').response;
    expect(other.result).toEqual({ status: 503, text: 'another profile is being taken\n' });
    expect(await Promise.race([response.finished, sleep(30).then(() => 'waits')])).toBe('waits');
    request.onAbort?.();
    await response.finished;
    expect([response.status, response.headers]).toEqual([
      200,
      {
        'content-type': 'application/json',
        'content-disposition': `attachment; filename="${file}"`,
        'x-content-type-options': 'nosniff',
      },
    ]);
    expect(JSON.parse(response.text)).toHaveProperty(part);
    // Let the handler finish, so that the next test can start a profile.
    await new Promise((resolve) => setImmediate(resolve));
  });

  it('finishes a profile after the requested duration', async () => {
    const { response } = begin('/debug/pprof/heap?seconds=0.001');
    await response.finished;
    expect(response.status).toBe(200);
  });
});

describe('/debug/log/level', () => {
  it('returns the log level on GET and changes it on PUT', () => {
    const path = '/debug/log/level';
    expect(begin(path).response).toMatchObject({
      status: 200,
      headers: { 'content-type': 'application/json' },
      text: '{"level":"info"}\n',
    });
    for (const [method, to] of [
      ['PUT', 'debug'],
      ['POST', 'info'],
    ] as const) {
      const { request, response } = begin(path, { method });
      request.body('{"lev', `el":"${to}"}`);
      expect([response.result, level]).toEqual([{ status: 200, text: `{"level":"${to}"}\n` }, to]);
    }
    expect(begin(path, { method: 'DELETE' }).response.status).toBe(405);
  });

  it.each(['{"level":"loud"}', '{"level":1}', '{}', 'null', '{', ''])('rejects the body %s with 400', (body) => {
    const { request, response } = begin('/debug/log/level', { method: 'PUT' });
    request.body(body);
    expect(response.result).toEqual({ status: 400, text: expect.stringContaining('must specify a level') as string });
    expect(level).toBe('info');
  });
});
