import { Socket } from 'node:net';
import { describe, expect, it } from 'vitest';
import { ConnectRace, ConnectTimeoutError } from '../../../../src/wire/dial/race.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { nextTurn } from '../../../support/wait.mjs';

async function startRace(addresses: string[]) {
  const clock = new FakeClock();
  const beganMs = clock.mono();
  const started = [];
  const failures = [];
  const race = new ConnectRace({
    clock,
    connectTimeoutMs: 2000,
    endsUnwantedTcp: false,
    findAddresses: async () => addresses,
    open: async (address, attempt) =>
      void started.push({ address, atMs: clock.mono() - beganMs, attempt, socket: attempt.own(new Socket()) }),
    onFailure: (error) => failures.push(error),
  });
  async function pass(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 250) {
      await nextTurn();
      clock.advance(250);
    }
    await nextTurn();
  }
  await pass(0);
  const countOpen = (): number => started.filter(({ socket }) => !socket.destroyed).length;
  return { race, clock, started, failures, pass, countOpen };
}

describe('ConnectRace', () => {
  it('lets a slow first attempt win, and then ends the others', async () => {
    const { clock, started, pass, countOpen } = await startRace(['a', 'b']);
    await pass(2000);
    expect(started).toMatchObject([
      { address: 'a', atMs: 0 },
      { address: 'b', atMs: 250 },
      { address: 'a', atMs: 2000 },
    ]);
    expect(started.map(({ attempt }) => attempt.succeed())).toEqual([true, false, false]);
    expect({ open: countOpen(), timers: clock.timers.size }).toEqual({ open: 1, timers: 0 });
    expect(started[0].socket.destroyed).toBe(false);
  });

  it('has at most ten attempts at a silent address, and none 20 s after the last caller', async () => {
    const { race, failures, pass, countOpen } = await startRace(['a']);
    await pass(120_000);
    expect(countOpen()).toBe(10);
    race.setWanted(false);
    await pass(20_000);
    expect({ open: countOpen(), failures }).toEqual({ open: 0, failures: [new ConnectTimeoutError()] });
  });

  it('tries the next address at once after a failure, and names both failures', async () => {
    const { started, failures, pass } = await startRace(['a', 'b']);
    started[0].attempt.fail(new Error('one'));
    await pass(0);
    started[1].attempt.fail(new Error('two'));
    expect(failures).toMatchObject([{ message: 'one; two' }]);
  });

  it('destroys a socket that is handed over after an abort', async () => {
    const { race, started, failures, countOpen } = await startRace(['a']);
    race.abort(new Error('closed'));
    expect({ open: countOpen(), failures: failures.length }).toEqual({ open: 0, failures: 1 });
    expect(started[0].attempt.own(new Socket()).destroyed).toBe(true);
  });
});
