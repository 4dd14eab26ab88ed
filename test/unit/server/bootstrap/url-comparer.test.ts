// Tests comparing peer URLs that name the same address differently, and the errors for URLs that do not match.
import { beforeEach, describe, expect, it } from 'vitest';
import { findInitialClusterProblem } from '../../../../src/server/bootstrap/initial-cluster.ts';
import { PeerUrlComparer } from '../../../../src/server/bootstrap/url-comparer.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

let clock: FakeClock;
let addresses: Map<string, string>;
let asked: string[];
let urls: PeerUrlComparer;

beforeEach(() => {
  clock = new FakeClock();
  addresses = new Map([
    ['one', '10.0.0.1'],
    ['six', 'fd00::6'],
  ]);
  asked = [];
  urls = new PeerUrlComparer(clock, (host) => {
    asked.push(host);
    return Promise.resolve(addresses.get(host));
  });
});

/** Advances the fake clock until the promise settles. */
async function wait<T>(promise: Promise<T>): Promise<T> {
  let done = false;
  const over = promise.finally(() => (done = true));
  while (!done) {
    await new Promise((resolve) => setImmediate(resolve));
    clock.step();
  }
  return over;
}

describe('PeerUrlComparer', () => {
  it.each([
    [['http://one:1'], ['http://10.0.0.1:1'], true],
    [['http://one:1'], ['http://10.0.0.1:2'], false],
    [['http://one:1'], ['https://10.0.0.1:1'], false],
    [['https://six:1'], ['https://[fd00::6]:1'], true],
    [['http://one:2', 'http://six:1'], ['http://[fd00::6]:1', 'http://10.0.0.1:2'], true],
    [['http://one:1', 'http://one:2'], ['http://one:1'], false],
    [['unix://one:1'], ['unix://10.0.0.1:1'], false],
    [['http://localhost:1'], ['http://127.0.0.1:1'], false],
  ])('compares %j with %j by resolved address (equal: %s)', async (a, b, same) => {
    expect((await urls.compare(a, b)).same).toBe(same);
  });

  it('resolves host names only if the URLs differ, and each name once', async () => {
    await urls.compare(['http://one:1', 'http://six:1'], ['http://six:1', 'http://one:1']);
    expect(asked).toEqual([]);
    for (let i = 0; i < 2; i++) await urls.compare(['http://one:1'], ['http://one:2']);
    expect(asked).toEqual(['one']);
  });

  it('retries unresolvable host names for 30 seconds in total', async () => {
    const late = wait(urls.compare(['http://late:1'], ['http://10.0.0.7:1']));
    clock.after(5000, () => addresses.set('late', '10.0.0.7'));
    expect((await late).same).toBe(true);
    expect(clock.now).toBe(5000);
    const never = await wait(urls.compare(['http://never:1'], ['http://10.0.0.7:1']));
    expect([never.same, never.unknownHost, clock.now]).toEqual([false, 'never', 30_000]);
    asked.length = 0;
    expect((await urls.compare(['http://nor:1'], ['http://10.0.0.7:1'])).unknownHost).toBe('nor');
    expect(asked).toEqual(['nor']);
  });
});

describe('findInitialClusterProblem', () => {
  const problem = (cluster: Record<string, string[]>, advertised: string[], name = 'a'): Promise<string | undefined> =>
    wait(findInitialClusterProblem({ name, cluster: new Map(Object.entries(cluster)), advertised }, urls));

  it('accepts an initial cluster that lists the member’s name and URLs', async () => {
    expect(
      await problem({ a: ['http://one:1', 'http://one:2'], b: ['http://b:1'] }, ['http://10.0.0.1:2', 'http://one:1']),
    ).toBeUndefined();
  });

  it.each<[Record<string, string[]>, string[], string]>([
    [{ b: ['http://b:1'] }, ['http://a:1'], `couldn't find local name "a" in the initial cluster configuration`],
    [
      { a: ['http://a:1'], b: ['http://a:1'] },
      ['http://a:1'],
      'initial cluster a=http://a:1,b=http://a:1 has duplicate url',
    ],
    [
      { a: ['http://one:2', 'http://one:1'] },
      ['http://one:1'],
      '--initial-cluster has a=http://one:2 but missing from --initial-advertise-peer-urls=http://one:1 (len(["http://one:1"]) != len(["http://one:1" "http://one:2"]))',
    ],
    [
      { a: ['http://one:1'], b: ['http://b:1'] },
      ['http://one:2', 'http://one:1'],
      '--initial-advertise-peer-urls has http://one:2 but missing from --initial-cluster=a=http://one:1,b=http://b:1 (len(["http://one:1" "http://one:2"]) != len(["http://one:1"]))',
    ],
    [
      { a: ['http://gone:1'] },
      ['http://one:1'],
      '--initial-cluster has a=http://gone:1 but missing from --initial-advertise-peer-urls=http://one:1 (lookup gone: no such host)',
    ],
  ])('rejects initial cluster %j with advertised URLs %j', async (cluster, advertised, text) => {
    expect(await problem(cluster, advertised)).toBe(text);
  });
});
