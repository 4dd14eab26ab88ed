// Tests the reads and the transaction that `stm` (software transactional memory) sends for a function.
import { beforeEach, expect, it, vi } from 'vitest';
import { errors, RpcError } from '../../../../src/api/status.ts';
import { Client } from '../../../../src/client/client.ts';
import { EtcdError } from '../../../../src/client/errors.ts';
import { stm } from '../../../../src/client/concurrency/stm.ts';
import { ScriptedLayer } from '../scripted-layer.ts';
import { withReason } from '../../../support/error-reason.ts';

let script: ScriptedLayer<object, object>;
let client: Client;
const b = (text: string): Buffer => Buffer.from(text);
const pair = (key: string, value: string, modRevision: number): object => ({
  header: { revision: 50 },
  kvs: [{ key: b(key), value: b(value), modRevision }],
});
beforeEach(() => {
  script = new ScriptedLayer();
  client = new Client(script.layer);
});

it('stm reads each key once at one revision, and sees its own writes', async () => {
  script.answers.push(pair('a', '1', 7), { header: { revision: 60 }, kvs: [] }, { succeeded: true });
  const result = await stm(
    client,
    async (view) => {
      const seen = [await view.get('a'), await view.get('a'), await view.getBytes('none')];
      view.put('a', '2');
      view.delete('gone');
      return [...seen, await view.get('a'), await view.get('gone')];
    },
    { timeoutMs: 9 },
  );
  expect(result).toEqual(['1', '1', undefined, '2', undefined]);
  expect(script.calls.map(({ method, options }) => [method, options?.timeoutMs])).toEqual([
    ['Range', 9],
    ['Range', 9],
    ['Txn', 9],
  ]);
  expect(script.calls.slice(0, 2).map(({ request }) => (request as { revision: number }).revision)).toEqual([0, 50]);
  expect(script.calls[2]?.request).toMatchObject({
    compare: [
      { key: b('a'), target: 2, result: 0, modRevision: 7 },
      { key: b('none'), target: 2, result: 0, modRevision: 0 },
    ],
    success: [{ requestPut: { key: b('a'), value: b('2') } }, { requestDeleteRange: { key: b('gone') } }],
  });
});

it('stm skips the commit for a single read, but not for two reads or a write', async () => {
  script.answers.push({ kvs: [] });
  await stm(client, (view) => view.get('a'));
  expect(script.calls.length).toBe(1);
  script.answers.push({ kvs: [] }, { kvs: [] }, { succeeded: true });
  await stm(client, async (view) => [await view.get('a'), await view.get('b')]);
  expect(script.calls.length).toBe(4);
  script.answers.push({ succeeded: true });
  await stm(client, async (view) => view.put('a', '1'));
  expect(script.calls.length).toBe(5);
});

it('stm retries after a conflict, for up to 1,000 attempts', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  // Make the random backoff between attempts zero.
  const random = vi.spyOn(Math, 'random').mockReturnValue(0);
  let runs = 0;
  const write = async (view: { put(key: string, value: string): void }): Promise<number> => {
    view.put('a', '1');
    return ++runs;
  };
  script.answers.push({ succeeded: false }, { succeeded: true });
  const second = stm(client, write);
  await vi.advanceTimersByTimeAsync(2000);
  expect(await second).toBe(2);
  runs = 0;
  const never = expect(stm(client, write)).rejects.toThrow(withReason('tooMuchContention'));
  await vi.advanceTimersByTimeAsync(2000);
  await never;
  expect(runs).toBe(1000);
  random.mockRestore();
  vi.useRealTimers();
});

it('stm restarts when its read revision is compacted', async () => {
  const gone = new EtcdError(new RpcError(errors.compacted), 'script');
  script.answers.push(pair('a', '1', 7), gone, pair('a', '2', 51), pair('b', '3', 52), { succeeded: true });
  expect(await stm(client, async (view) => [await view.get('a'), await view.get('b')])).toEqual(['2', '3']);
  script.answers.push(gone);
  await expect(stm(client, () => client.get('a', { revision: 1 }))).rejects.toBe(gone);
});

it('stm backs off exponentially from 2 ms to 100 ms between attempts', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const random = vi.spyOn(Math, 'random').mockReturnValue(1);
  const pauses = [2, 4, 8, 16, 32, 64, 100, 100];
  script.answers.push(...pauses.map(() => ({ succeeded: false })), { succeeded: true });
  let runs = 0;
  const done = stm(client, async (view) => {
    runs++;
    view.put('a', '1');
  });
  await vi.advanceTimersByTimeAsync(0);
  expect(runs).toBe(1);
  for (const [i, ms] of pauses.entries()) {
    await vi.advanceTimersByTimeAsync(ms - 1);
    expect(runs).toBe(i + 1);
    await vi.advanceTimersByTimeAsync(1);
    expect(runs).toBe(i + 2);
  }
  await done;
  random.mockRestore();
  vi.useRealTimers();
});
