// Tests the commands that read a key's history against real etcd releases.
// @module-tag builtin-transport
import { expect, it } from 'vitest';
import { type Client, connect } from '../../../../src/client/index.ts';
import { etcdHistoryRevisionsMax, readKeyHistory } from '../../../../src/bulk/key-history.ts';
import { command, type RunResult, referenceProgram, run } from '../../../support/member.ts';
import { releases, startRelease } from './releases.ts';

async function putOften(client: Client, key: string, times: number): Promise<void> {
  for (let left = times; left > 0; left -= 500)
    await Promise.all(Array.from({ length: Math.min(left, 500) }, () => client.put(key, 'v')));
}

for (const release of releases)
  it.skipIf(referenceProgram(release) === undefined)(
    `${release}: the history of a deleted key is complete`,
    async ({ onTestFinished }) => {
      const cluster = await startRelease(release, 1);
      onTestFinished(cluster.remove);
      const client = connect({ endpoints: cluster.endpoints });
      onTestFinished(() => client.close());
      // Write more events than etcd sends in two watch batches, and give the newest revision to a different key.
      await putOften(client, 'job', 2100);
      await client.delete('job');
      await client.put('other', '');
      const read = async (key: string): Promise<number> =>
        (await readKeyHistory(client, Buffer.from(key), { timeoutMs: 30_000 })).changes.length;
      expect(await Promise.all([read('job'), read('never')])).toEqual([2101, 0]);
    },
  );

it.skipIf(referenceProgram('etcd') === undefined)(
  'du and history read a long history from etcd only when explicitly requested',
  async ({ onTestFinished }) => {
    const cluster = await startRelease('etcd', 1);
    onTestFinished(cluster.remove);
    const client = connect({ endpoints: cluster.endpoints });
    onTestFinished(() => client.close());
    const changes = etcdHistoryRevisionsMax + 100;
    await putOften(client, 'k', changes);
    const [file = '', ...words] = command;
    const tsetcd = (...args: string[]): Promise<RunResult> =>
      run(file, [...words, `--endpoints=${cluster.endpoints.join()}`, ...args]);
    const du = async (...flags: string[]): Promise<unknown> => {
      const { stdout, stderr } = await tsetcd('du', '-w', 'json', ...flags);
      return [
        (JSON.parse(stdout) as { total: { historyBytes: number } }).total.historyBytes,
        stderr.includes('--history'),
      ];
    };
    const [guarded, insisted, history] = await Promise.all([du(), du('--history'), tsetcd('history', 'k')]);
    expect([guarded, insisted]).toEqual([
      [2, true],
      [2 * changes, false],
    ]);
    expect([history.stdout.split('\n').length - 1, history.stderr.includes('--limit')]).toEqual([
      etcdHistoryRevisionsMax,
      true,
    ]);
    await client.compact(changes - 9);
    expect(await du()).toEqual([2 * 11, false]);
  },
);
