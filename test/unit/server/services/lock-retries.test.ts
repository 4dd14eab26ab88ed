// Tests Lock and Campaign calls whose writes time out because the cluster is overloaded or has no quorum.
import { describe, expect, it } from 'vitest';
import { Election, KV, Lock } from '../../../../src/api/gen/methods.ts';
import { errors } from '../../../../src/api/status.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { concurrentRetriesMax } from '../../../../src/server/services/concurrency-calls.ts';
import { until } from '../../../support/wait.mjs';
import { ServicesFixture } from './raftless-member.ts';

const callers = 3 * concurrentRetriesMax;
const name = utf8Bytes('l');

describe.each(['Lock', 'Campaign'])('%s calls that time out together', (method) => {
  /** Applies each caller's first write but reports a timeout, and holds later writes until `recover`. */
  async function startBurst() {
    const { member, channel } = new ServicesFixture();
    const call = (signal?: AbortSignal): Promise<unknown> =>
      method === 'Lock'
        ? channel.unary(Lock.lock, { name }, { signal })
        : channel.unary(Election.campaign, { name }, { signal });
    await call();
    const propose = member.proposeEncoded.bind(member);
    const held: (() => void)[] = [];
    let writes = 0;
    member.proposeEncoded = (field, request, auth, completion) => {
      if (++writes > callers) held.push(() => propose(field, request, auth, completion));
      else propose(field, request, auth, { complete: () => completion.complete(errors.timeout, undefined) });
    };
    const aborts = Array.from({ length: callers }, () => new AbortController());
    for (const { signal } of aborts) call(signal).catch(() => undefined);
    await until(() => held.length >= concurrentRetriesMax);
    return {
      member,
      held,
      cancel: () => aborts.forEach((abort) => abort.abort()),
      countKeys: async () => (await channel.unary(KV.range, { key: name, rangeEnd: utf8Bytes('m') })).count,
      recover: () => {
        member.proposeEncoded = propose;
        for (const write of held) write();
      },
    };
  }

  it('retry a few at a time, and all join the queue', async () => {
    const { member, held, recover, countKeys, cancel } = await startBurst();
    expect(await countKeys()).toBe(callers + 1);
    expect(held).toHaveLength(concurrentRetriesMax);
    recover();
    await until(() => member.kv.watchers.watcherCount === callers);
    cancel();
    await until(() => member.listeners === 0);
  });

  it('delete their keys if they are cancelled while waiting to retry', async () => {
    const { member, recover, countKeys, cancel } = await startBurst();
    cancel();
    recover();
    await until(() => member.listeners === 0);
    expect(await countKeys()).toBe(1);
  });
});
