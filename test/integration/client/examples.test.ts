// Runs the programs of examples/ unmodified against an in-process member.
import { describe, expect, it } from 'vitest';
import { FencedRegister, withLock } from '../../../examples/fenced-lock.ts';
import { leaders, takePart } from '../../../examples/leader-election.ts';
import { transfer } from '../../../examples/ordered-locks.ts';
import { openDirectory, register } from '../../../examples/service-registry.ts';
import { Mutex } from '../../../src/client/concurrency/mutex.ts';
import { Session } from '../../../src/client/concurrency/session.ts';
import type { EmbeddedMember } from '../../../src/server/embed.ts';
import { memberForEach } from '../../support/member-hooks.ts';
import { until } from '../../support/wait.mjs';

let member: EmbeddedMember;
memberForEach((started) => (member = started));

describe('examples', () => {
  it('the service registry tracks instances, and re-registers one whose lease is revoked', async () => {
    const { client } = member;
    const a = await register(client, 'web', { id: 'a', address: '10.0.0.1:80' });
    const stop = new AbortController();
    const addressOf = await openDirectory(client, 'web', stop.signal);
    expect(addressOf('a')).toBe('10.0.0.1:80');
    const b = await register(client, 'web', { id: 'b', address: '10.0.0.2:80' });
    await until('the second instance', () => addressOf('b') === '10.0.0.2:80');
    await a.close();
    await until('the first to be gone', () => addressOf('a') === undefined);
    // After its lease is revoked, the instance must register again by itself.
    const [lease] = await client.leases();
    await client.revokeLease(lease ?? 0n);
    await until('the second to be gone', () => addressOf('b') === undefined);
    await until('the second to be back', () => addressOf('b'));
    await b.close();
    stop.abort();
  });

  it("the fenced lock rejects a write with a former owner's token", async () => {
    const { client } = member;
    const register = new FencedRegister();
    let old = 0;
    await withLock(client, 'resource', async (fence) => {
      old = fence;
      register.write(fence, 'first');
    });
    await withLock(client, 'resource', async (fence) => {
      expect(fence).toBeGreaterThan(old);
      register.write(fence, 'second');
    });
    expect(() => register.write(old, 'from the past')).toThrow('fenced off');
    expect(register.value).toBe('second');
  });

  it('the leader election has one leader at a time, and hands over on resign', async () => {
    const { client } = member;
    const stop = new AbortController();
    const led: string[] = [];
    let leading = 0;
    const lead = (name: string) => async (): Promise<void> => {
      led.push(name);
      expect(++leading).toBe(1);
      await until('the leader to be seen', () => seen.includes(name));
      leading--;
    };
    const seen: string[] = [];
    const watching = (async () => {
      for await (const name of leaders(client, 'boss', stop.signal)) seen.push(name);
    })();
    const parts = ['a', 'b'].map((name) => takePart(client, 'boss', name, lead(name), stop.signal));
    await until('both to have led', () => new Set(led).size === 2);
    stop.abort();
    await Promise.all(parts);
    await watching;
  });

  it('ordered locks complete opposing transfers without deadlock or lost updates', async () => {
    const { client } = member;
    await client.put('accounts/x', '100');
    await client.put('accounts/y', '100');
    const moves = Array.from({ length: 10 }, (_, i) =>
      i % 2 === 0 ? transfer(client, 'x', 'y', 7) : transfer(client, 'y', 'x', 3),
    );
    expect(await Promise.all(moves)).toEqual(moves.map(() => true));
    expect([await client.getText('accounts/x'), await client.getText('accounts/y')]).toEqual(['80', '120']);
    expect(await transfer(client, 'x', 'y', 1000)).toBe(false);
  });

  it('aborting a waiting Mutex.lock() removes its key from the queue', async () => {
    const { client } = member;
    const [one, two] = [await Session.create(client), await Session.create(client)];
    const held = new Mutex(one, 'm');
    await held.lock();
    const stop = new AbortController();
    const waiting = new Mutex(two, 'm').lock({ signal: stop.signal });
    await until(
      'two in the queue',
      async () => (await client.get('m/', { prefix: true, countOnly: true })).count === 2,
    );
    stop.abort();
    await expect(waiting).rejects.toBeDefined();
    await until(
      'one in the queue',
      async () => (await client.get('m/', { prefix: true, countOnly: true })).count === 1,
    );
    await one.close();
    await two.close();
  });
});
