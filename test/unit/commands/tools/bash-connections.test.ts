import { describe, expect, it } from 'vitest';
import { KV } from '../../../../src/api/gen/methods.ts';
import { Code, errors, RpcError } from '../../../../src/api/status.ts';
import type { CallLayer } from '../../../../src/client/layers/layer.ts';
import type { ClientOptions } from '../../../../src/client/options.ts';
import { BashCall } from '../../../../src/commands/tools/bash-call.ts';
import { ConnectionPool, connectionsMax } from '../../../../src/commands/tools/bash-connections.ts';
import { declinedReply } from '../../../../src/commands/tools/bash-protocol.ts';
import { ParsedFlags } from '../../../../src/commands/cli/flags/flags.ts';

function createPool() {
  const state = { nowMs: 0, error: undefined as Error | undefined, opened: [] as { closed: boolean }[] };
  const open = (): CallLayer => {
    const layer = {
      closed: false,
      close: () => void (layer.closed = true),
      call: () => (state.error === undefined ? Promise.resolve({}) : Promise.reject(state.error)),
    };
    state.opened.push(layer);
    return layer as unknown as CallLayer;
  };
  const pool = new ConnectionPool(() => state.nowMs, open);
  /** Runs a command of one request, and returns whether the program must run it. */
  const isDeclined = async (options: Partial<ClientOptions> = {}, method: object = KV.range): Promise<boolean> => {
    const call = new BashCall('', () => undefined);
    call.checkFlags(new ParsedFlags([]));
    const client = await pool.connect(call, { endpoints: ['a:1'], ...options });
    await client.connection.call(method as typeof KV.range, {}).catch(() => undefined);
    client.close();
    return call.formatReply(0) === declinedReply;
  };
  return { state, isDeclined };
}

describe('ConnectionPool', () => {
  it('uses a connection for five seconds from its opening, even if the clock goes back', async () => {
    const { state, isDeclined } = createPool();
    for (state.nowMs of [0, 3000, 4999, 5000, -1000]) await isDeclined();
    expect(state.opened.map(({ closed }) => closed)).toEqual([true, true, false]);
  });

  it('limits the connections that `shell --bash` keeps open', async () => {
    const { state, isDeclined } = createPool();
    for (let i = 0; i < 2 * connectionsMax; i++) await isDeclined({ token: `${i}` });
    expect(state.opened.filter(({ closed }) => !closed)).toHaveLength(connectionsMax);
  });

  it('tells connections apart by the content of their files and tokens', async () => {
    const { state, isDeclined } = createPool();
    const list = (text: string): Partial<ClientOptions>[] => [
      { tls: { ca: Buffer.from(text) } },
      { password: () => text },
      { password: () => Promise.reject(new Error('not needed')), tokens: { load: () => text, save() {} } },
    ];
    for (const options of ['one', 'two', 'one'].flatMap(list)) expect(await isDeclined(options)).toBe(false);
    expect(state.opened).toHaveLength(6);
  });

  const lost = { code: Code.Unavailable, message: 'connection lost' };
  it.each([
    { name: 'a lost read', error: new RpcError(lost), method: KV.range, declined: true, closed: true },
    { name: 'a lost write', error: new RpcError(lost), method: KV.put, declined: false, closed: true },
    {
      name: 'an unsent write',
      error: new RpcError(lost, { unsent: true }),
      method: KV.put,
      declined: true,
      closed: true,
    },
    { name: 'an old password', error: new RpcError(errors.authFailed), method: KV.put, declined: true, closed: true },
    { name: 'a denial', error: new RpcError(errors.permissionDenied), method: KV.put, declined: false, closed: false },
  ])('handles $name on a reused connection, and reports it on a new one', async ({ error, method, ...expected }) => {
    const { state, isDeclined } = createPool();
    await isDeclined();
    state.error = error;
    const declined = await isDeclined({}, method);
    expect({ declined, closed: state.opened[0].closed }).toMatchObject({
      declined: expected.declined,
      closed: expected.closed,
    });
    expect(await isDeclined({ token: 'new' }, method)).toBe(false);
  });
});
