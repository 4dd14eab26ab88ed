import { Socket } from 'node:net';
import { describe, expect, it } from 'vitest';
import { OutageLookup } from '../../../../src/wire/dial/outage-lookup.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { nextTurn } from '../../../support/wait.mjs';

/** A lookup whose first answer was the address `old`. */
async function createLookup() {
  const clock = new FakeClock();
  const queries = [];
  const lookup = new OutageLookup(() => new Promise((resolve, reject) => queries.push({ resolve, reject })), clock);
  const sockets: Socket[] = [];
  const dialled: string[] = [];
  const dial = (): void =>
    void lookup.find().then(
      ([address]) => {
        dialled.push(address);
        sockets.push(new Socket());
        lookup.track(sockets.at(-1), address);
      },
      ({ code }) => dialled.push(code),
    );
  /** Ends the pending query with an address, or an error code. */
  async function answer(text: string): Promise<void> {
    const { resolve, reject } = queries.shift();
    if (text.startsWith('E')) reject({ code: text });
    else resolve([text]);
    await nextTurn();
  }
  async function pass(ms: number): Promise<void> {
    clock.advance(ms);
    await nextTurn();
  }
  dial();
  await answer('old');
  dialled.length = sockets.length = 0;
  return { queries, sockets, dialled, dial, answer, pass };
}

describe('OutageLookup', () => {
  it('waits 1.5 s for a silent lookup, and only briefly from then on', async () => {
    const { dialled, dial, pass } = await createLookup();
    dial();
    await pass(1499);
    expect(dialled).toEqual([]);
    await pass(1);
    dial();
    await pass(250);
    expect(dialled).toEqual(['old', 'old']);
  });

  it.each([
    ['old', false],
    ['new', true],
  ])('asks until an outage ends, and after the answer %s has closed its socket: %s', async (first, isClosed) => {
    const { queries, sockets, dial, answer, pass } = await createLookup();
    dial();
    for (const text of ['EAI_AGAIN', 'EAI_AGAIN', first]) {
      await answer(text);
      await pass(1000);
    }
    expect({ isClosed: sockets[0].destroyed, queries }).toEqual({ isClosed, queries: [] });
  });

  it('closes no socket for a later answer', async () => {
    const { sockets, dial, answer, pass } = await createLookup();
    for (const text of ['EAI_AGAIN', 'old', 'new', 'newer']) {
      dial();
      await answer(text);
      await pass(text === 'EAI_AGAIN' ? 0 : 2000);
    }
    expect(sockets.map(({ destroyed }) => destroyed)).toEqual([false, false, false, false]);
  });

  it('closes only one connection if very slow answers rotate', async () => {
    const { queries, sockets, dialled, dial, answer, pass } = await createLookup();
    dial();
    await pass(6000);
    await answer('new');
    dial();
    await pass(60_000);
    expect({ dialled, queries }).toEqual({ dialled: ['old', 'new'], queries: [] });
    expect(sockets.map(({ destroyed }) => destroyed)).toEqual([true, false]);
  });

  it('treats a missing name as an outage, since some systems report one that way', async () => {
    const { dialled, dial, answer } = await createLookup();
    for (const code of ['ENOTFOUND', 'EAI_AGAIN']) {
      dial();
      await answer(code);
    }
    expect(dialled).toEqual(['old', 'old']);
  });

  it('stops asking when its socket has closed', async () => {
    const { queries, sockets, dial, answer, pass } = await createLookup();
    dial();
    await answer('EAI_AGAIN');
    sockets[0].destroy();
    await nextTurn();
    await pass(60_000);
    expect(queries).toEqual([]);
  });
});
