import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { errors, RpcError } from '../../../../src/api/status.ts';
import { EtcdError } from '../../../../src/client/errors.ts';
import { runInTurn } from '../../../../src/client/recipes/turns.ts';

/** Attempts of one client on the same keys. Each lasts until the test ends it. */
function createLine() {
  const client = {};
  const running = new Map();
  const add = (name: string, signal?: AbortSignal) =>
    void runInTurn(client, 'keys', { signal }, () => new Promise((...settle) => running.set(name, settle)))
      .catch(() => undefined)
      .then(() => running.delete(name));
  const listRunning = async () => {
    await setImmediate();
    return [...running.keys()].join(' ');
  };
  const end = (name: string, error?: Error) => running.get(name)[error === undefined ? 0 : 1](error);
  return { add, end, listRunning };
}

it('runs attempts one at a time, in order of arrival', async () => {
  const { add, end, listRunning } = createLine();
  for (const name of 'abc') add(name);
  for (const name of 'abc') {
    expect(await listRunning()).toBe(name);
    end(name);
  }
});

it('keeps taking turns after an attempt that has a signal, and after one that is aborted', async () => {
  const { add, end, listRunning } = createLine();
  const aborted = new AbortController();
  add('a');
  add('b', new AbortController().signal);
  add('c', aborted.signal);
  add('d');
  aborted.abort();
  expect(await listRunning()).toBe('a c');
  end('c');
  for (const name of 'abd') {
    expect(await listRunning()).toBe(name);
    end(name);
  }
});

it.each([
  {
    what: 'all waiting attempts after a failed call',
    error: new EtcdError(new RpcError(errors.noLeader), ''),
    running: 'b c',
  },
  { what: 'only the next attempt after another error', error: new Error('bad item'), running: 'b' },
])('starts $what', async ({ error, running }) => {
  const { add, end, listRunning } = createLine();
  for (const name of 'abc') add(name);
  end('a', error);
  expect(await listRunning()).toBe(running);
});
