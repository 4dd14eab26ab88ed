// Tests that the console detects a replaced store, with no false alarms after writes, deletes or compactions.
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import type { RangeRequest, RangeResponse } from '../../../src/api/gen/etcdserverpb.ts';
import { errors, RpcError } from '../../../src/api/status.ts';
import { utf8Text } from '../../../src/base/bytes.ts';
import { op } from '../../../src/client/txn.ts';
import { parseWireRange } from '../../../src/console/bytes.ts';
import {
  isConnectedToOtherCluster,
  isStoreReplaced,
  createStoreIdentityProof,
} from '../../../src/console/cluster-identity.ts';
import { random } from '../../support/random.ts';
import { openConsole, type ConsoleTestClient } from './console-client.ts';

let consoleClient: ConsoleTestClient;
let other: ConsoleTestClient;
beforeAll(async () => {
  [consoleClient, other] = await Promise.all([openConsole(), openConsole()]);
});
afterAll(() => Promise.all([consoleClient.close(), other.close()]));

const everything = parseWireRange({ start: '' });
const { signal } = new AbortController();

it('isStoreReplaced detects a cluster with the same id and keys but different values', async () => {
  const proofs: string[] = [];
  for (const [i, { access, member }] of [consoleClient, other].entries()) {
    await member.client.put('password', `secret ${i}`);
    proofs.push((await createStoreIdentityProof(access, everything, '', signal)).proof);
  }
  const [id] = proofs[0]?.split('/') ?? [];
  const foreign = `${id}/${proofs[1]?.split('/')[1]}`;
  expect(await isStoreReplaced(consoleClient.access, foreign, signal)).toBe(true);
  expect(await isConnectedToOtherCluster(consoleClient.access, foreign, signal)).toBe(true);
});

describe('createStoreIdentityProof', () => {
  let one: ConsoleTestClient;
  beforeEach(async () => {
    one = await openConsole();
  });
  afterEach(() => one.close());
  const fill = async (from: number, to: number, value: string): Promise<void> => {
    for (let i = from; i < to; i++) await one.member.client.put(`key/${i}`, value);
  };
  /**
   * Creates a fingerprint of the store (`proof`), then verifies and renews it. Returns the renewed proof, with the cost
   * of those later steps: the value bytes read (`bytes`) and the keys counted (`counted`).
   */
  const look = async (
    before: string,
  ): Promise<{ readonly proof: string; readonly bytes: number; readonly counted: number }> => {
    const { access } = one;
    const first = await createStoreIdentityProof(access, everything, before, signal);
    const { call } = access.client;
    let [bytes, counted] = [0, 0];
    const spy = vi.spyOn(access.client, 'call').mockImplementation(async (...args) => {
      const answer = await call(...args);
      const { kvs, count } = answer as RangeResponse;
      bytes += kvs.reduce((sum, { value }) => sum + value.length, 0);
      counted += count;
      return answer;
    });
    expect(await isStoreReplaced(access, first.proof, signal)).toBe(false);
    const { proof } = await createStoreIdentityProof(access, everything, first.proof, signal);
    expect(await isConnectedToOtherCluster(access, proof, signal)).toBe(false);
    spy.mockRestore();
    return { proof, bytes, counted };
  };

  it('reads no values when the first ones are large, despite thousands of small ones', async () => {
    await fill(10, 70, 'x'.repeat(50_000));
    for (let i = 0; i < 20; i++)
      await one.member.client
        .txn()
        .then(...Array.from({ length: 100 }, (_, k) => op.put(`pod/${i}/${k}`, 'y')))
        .commit();
    expect(await look('')).toMatchObject({ bytes: 0, counted: 3 * 50 });
  });

  it('gives a matching proof when keys-only responses omit leases', async () => {
    const { access, member } = one;
    await fill(10, 15, 'small');
    await fill(15, 40, 'x'.repeat(10_000));
    const { ID } = await member.client.grantLease(600);
    await member.client.put('key/20', 'leased', { lease: ID });
    const { call } = access.client;
    const spy = vi.spyOn(access.client, 'call').mockImplementation(async (...args) => {
      const answer = (await call(...args)) as RangeResponse;
      return (args[1] as RangeRequest).keysOnly
        ? { ...answer, kvs: answer.kvs.map((kv) => ({ ...kv, lease: 0n })) }
        : answer;
    });
    const { proof } = await createStoreIdentityProof(access, everything, '', signal);
    expect(await isConnectedToOtherCluster(access, proof, signal)).toBe(false);
    spy.mockRestore();
  });

  it('stops reading values once they have grown large', async () => {
    await fill(10, 40, 'x');
    const { proof, bytes } = await look('');
    expect(bytes).toBe(3 * 30);
    await fill(10, 99, 'x'.repeat(50_000));
    expect(await look(proof)).toMatchObject({ bytes: 0, counted: 3 * 50 });
  });
});

it('the store identity proof switches ranges when the user loses access to the first', async () => {
  const { access, member } = consoleClient;
  await member.client.put('alice/1', '');
  const { proof } = await createStoreIdentityProof(access, parseWireRange({ start: 'root/' }), '', signal);
  const { call } = member.client;
  const spy = vi.spyOn(member.client, 'call').mockImplementation((method, request, options) => {
    const isDenied = utf8Text((request as RangeRequest).key).startsWith('root/');
    return isDenied ? Promise.reject(new RpcError(errors.permissionDenied)) : call(method, request, options);
  });
  try {
    const next = await createStoreIdentityProof(access, parseWireRange({ start: 'alice/' }), proof, signal);
    expect(await isStoreReplaced(access, next.proof, signal)).toBe(false);
  } finally {
    spy.mockRestore();
  }
});

it('the store identity check reports no replacement during concurrent writes', async () => {
  const { access } = consoleClient;
  const { client } = consoleClient.member;
  const chance = random(7);
  const next = (below: number): number => Math.floor(chance() * below);
  let isOver = false;
  const write = async (): Promise<void> => {
    while (!isOver) {
      const key = `key/${next(120)}`;
      const { header } = await (next(3) === 0 ? client.delete(key) : client.put(key, 'x'.repeat(next(50))));
      if (next(40) === 0)
        await client
          .txn()
          .then(...Array.from({ length: 50 }, (_, i) => op.put(`key/${i}`, 'y')))
          .commit();
      if (next(60) === 0) await client.compact(header?.revision ?? 1).catch(() => undefined);
    }
  };
  const writers = [write(), write(), write()];
  let proof = '';
  for (let i = 0; i < 60; i++) {
    const before = proof;
    ({ proof } = await createStoreIdentityProof(access, everything, next(10) === 0 ? '' : proof, signal));
    for (const one of [before, proof])
      expect([
        await isStoreReplaced(access, one, signal),
        await isConnectedToOtherCluster(access, one, signal),
      ]).toEqual([false, false]);
  }
  isOver = true;
  await Promise.all(writers);
});
