// Tests concurrent batch operations on the same keys, from several tabs or after a dropped connection.
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { KV, type MethodDef } from '../../../src/api/gen/methods.ts';
import type { MessageInit } from '../../../src/api/proto-io.ts';
import type { Client } from '../../../src/client/client.ts';
import { op } from '../../../src/client/txn.ts';
import type {
  ConsoleParams,
  KeyBatchOperation,
  BatchProgressMessage,
  BatchPlan,
} from '../../../src/console/protocol.ts';
import type { CallOptions } from '../../../src/wire/channel.ts';
import { openConsole, type ConsoleTestClient } from './console-client.ts';

/** Too many for one revision. */
const keys = 4_200;
const ranges = [{ start: 'd/', end: 'd0' }];
const deletion: KeyBatchOperation = { what: 'delete', ranges };

let consoleClient: ConsoleTestClient;
beforeAll(async () => {
  consoleClient = await openConsole();
});
afterEach(() => consoleClient.member.client.delete('', { prefix: true }));
afterAll(() => consoleClient.close());

const fill = async (): Promise<BatchPlan> => {
  for (let i = 0; i < keys; i += 100)
    await consoleClient.member.client
      .txn()
      .then(...Array.from({ length: 100 }, (_, k) => op.put(`d/${i + k}`, 'x')))
      .commit();
  return consoleClient.params('plan', deletion);
};
const left = async (): Promise<number> =>
  (await consoleClient.member.client.get('d/', { prefix: true, countOnly: true })).count;

/** Wraps the cluster so that the `first`-th transaction and all later ones block until `goOn` is called. */
class SlowCluster {
  readonly isReached: Promise<void>;
  goOn: () => void = () => undefined;
  readonly authorization: string;

  constructor(first: number) {
    const { client } = consoleClient.member;
    const goesOn = new Promise<void>((resolve) => (this.goOn = resolve));
    let reached = (): void => undefined;
    this.isReached = new Promise((resolve) => (reached = resolve));
    let transactions = 0;
    const call = async <Req, Res>(
      method: MethodDef<Req, Res>,
      request: MessageInit<Req>,
      options?: CallOptions,
    ): Promise<Res> => {
      if (method.path === KV.txn.path && ++transactions >= first) {
        reached();
        await goesOn;
      }
      return client.call(method, request, options);
    };
    const slow = {
      endpoints: client.endpoints,
      status: (options?: CallOptions) => client.status(options),
      call,
    } as unknown as Client;
    this.authorization = `Bearer ${consoleClient.served.invite({ ...consoleClient.access, client: slow })}`;
  }

  /** Runs a batch and returns all response lines. The last is an error if the batch was refused or stopped. */
  async carryOut(
    ask: ConsoleParams<'carryOut'>,
  ): Promise<readonly (Partial<BatchProgressMessage> & { readonly error?: string })[]> {
    const { text } = await consoleClient.post('carryOut', ask, { authorization: this.authorization });
    return text
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as Partial<BatchProgressMessage>);
  }
}

describe('a running batch delete', () => {
  it.each([1, 4, 9])('is stopped and fully reverted by an undo during transaction %i', async (first) => {
    const { revision } = await fill();
    const cluster = new SlowCluster(first);
    const deleted = cluster.carryOut({ batch: deletion, revision });
    await cluster.isReached;
    const undone = cluster.carryOut({ batch: deletion, revision, back: true });
    cluster.goOn();
    expect((await deleted).at(-1)?.error).toContain('stopped');
    expect((await undone).at(-1)).toMatchObject({ end: true, lost: 0 });
    expect(await left()).toBe(keys);
  });

  it('makes the same delete from another tab wait until it finishes', async () => {
    const { revision } = await fill();
    const cluster = new SlowCluster(3);
    const [one, two] = ['one', 'two'].map((id) => cluster.carryOut({ batch: deletion, revision, id }));
    await cluster.isReached;
    cluster.goOn();
    expect((await one)?.at(-1)).toMatchObject({ end: true, done: keys });
    expect((await two)?.[0]).toMatchObject({ waits: true });
    expect((await two)?.at(-1)).toMatchObject({ end: true, lost: 0 });
    expect(await left()).toBe(0);
  });

  it('appears in the feed, and is resumed when its tab sends the request again', async () => {
    const { revision } = await fill();
    const cluster = new SlowCluster(3);
    const lost = cluster.carryOut({ batch: deletion, revision, id: 'mine' });
    await cluster.isReached;
    const [line] = await consoleClient.lines('feed', { ranges: [{ start: '' }], seen: 1e9 });
    expect(line?.running).toEqual([{ id: 'mine', what: 'delete', key: 'd/', ranges: 1, done: 200 }]);
    const again = cluster.carryOut({ batch: deletion, revision, id: 'mine' });
    cluster.goOn();
    expect((await lost).at(-1)?.error).toContain('stopped');
    expect((await again).at(-1)).toMatchObject({ end: true, done: keys });
    expect(await left()).toBe(0);
  });

  it('returns what is needed to undo it when stopped', async () => {
    const { revision } = await fill();
    const cluster = new SlowCluster(3);
    const deleted = cluster.carryOut({ batch: deletion, revision, id: 'mine' });
    await cluster.isReached;
    const stopped = consoleClient.params('stop', { id: 'mine' });
    cluster.goOn();
    await stopped;
    await deleted;
    const done = keys - (await left());
    expect(done).toBeGreaterThan(0);
    const [found] = (await consoleClient.params('interrupted', {})).changes;
    expect(found).toMatchObject({ id: 'mine', batch: deletion, revision, done });
    expect((await consoleClient.lines('carryOut', { batch: deletion, revision, back: true })).at(-1)).toMatchObject({
      done,
      end: true,
    });
    expect(await left()).toBe(keys);
  });

  it('makes a queued delete fail as outdated when it is undone', async () => {
    const { revision } = await fill();
    const cluster = new SlowCluster(3);
    const first = cluster.carryOut({ batch: deletion, revision });
    await cluster.isReached;
    const undone = cluster.carryOut({ batch: deletion, revision, back: true });
    const second = cluster.carryOut({ batch: deletion, revision });
    cluster.goOn();
    await Promise.all([first, undone]);
    expect((await second).at(-1)).toMatchObject({ reason: 'outdated' });
    expect(await left()).toBe(keys);
    expect(
      await consoleClient.lines('carryOut', {
        batch: deletion,
        revision: (await consoleClient.params('plan', deletion)).revision,
      }),
    ).toContainEqual(expect.objectContaining({ done: keys, end: true }));
  });

  it("delays another tab's plan for the same keys until it finishes", async () => {
    const { revision } = await fill();
    const cluster = new SlowCluster(3);
    const deleted = cluster.carryOut({ batch: deletion, revision });
    await cluster.isReached;
    const planned = consoleClient.params('plan', deletion);
    cluster.goOn();
    expect((await planned).total).toBe(0);
    await deleted;
  });

  it('does not block a delete of other keys', async () => {
    const { revision } = await fill();
    await consoleClient.member.client.put('e/1', 'x');
    const cluster = new SlowCluster(1);
    const slow = cluster.carryOut({ batch: deletion, revision });
    await cluster.isReached;
    const other: KeyBatchOperation = { what: 'delete', ranges: [{ start: 'e/', end: 'e0' }] };
    const lines = await consoleClient.lines('carryOut', {
      batch: other,
      revision: (await consoleClient.params('plan', other)).revision,
    });
    expect(lines).toEqual([{ done: 1, lost: 0, lostKeys: [], end: true }]);
    cluster.goOn();
    await slow;
  });
});
