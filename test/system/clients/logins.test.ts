// Tests logins through a proxy that hides client addresses, so that the member sees all clients as one.
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Auth } from '../../../src/api/gen/methods.ts';
import { connect } from '../../../src/client/index.ts';
import { startSingleMember, referenceProgram, type MemberProcess } from '../../support/member.ts';
import { startProxy, type ProxyProcess } from '../../support/proxy.ts';

const hasProxy = referenceProgram('etcd') !== undefined;
let member: MemberProcess & { remove(): Promise<void> };
let proxy: ProxyProcess;
beforeAll(async () => {
  if (!hasProxy) return;
  member = await startSingleMember();
  proxy = await startProxy('grpc-proxy', [member.endpoint], [], { reference: true });
  const client = connect({ endpoints: [member.endpoint] });
  await client.call(Auth.userAdd, { name: 'root', password: 'right' });
  await client.call(Auth.userGrantRole, { user: 'root', role: 'root' });
  await client.call(Auth.authEnable, {});
  client.close();
}, 60_000);
afterAll(() => proxy?.remove());

it.skipIf(!hasProxy)(
  'a correct login succeeds while 40 clients guess passwords through the same proxy',
  async () => {
    const login = async (password: string): Promise<string> => {
      const client = connect({ endpoints: [proxy.endpoint], username: 'root', password });
      try {
        await client.get('a', { timeoutMs: 20_000 });
        return 'in';
      } catch (error) {
        return (error as Error).message;
      } finally {
        client.close();
      }
    };
    let [isOver, guesses] = [false, 0];
    const guessers = Array.from({ length: 40 }, async () => {
      while (!isOver) expect(await login(`wrong ${guesses++}`)).not.toBe('in');
    });
    await expect.poll(() => guesses, { timeout: 60_000 }).toBeGreaterThan(60);
    const programs = Array.from({ length: 20 }, () => login('right'));
    expect(await Promise.all(programs)).toEqual(programs.map(() => 'in'));
    isOver = true;
    await Promise.all(guessers);
  },
  120_000,
);
