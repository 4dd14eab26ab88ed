// Tests deferring V8's optimizing compiler.
import { spawnSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { deferV8Optimisation } from '../../../src/host/v8-optimizer.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('deferV8Optimisation', () => {
  function member(v8: string): { flags: string[]; lookAfter: (cpuMs: number) => void } {
    const clock = new FakeClock({ startMs: 1000 });
    const flags: string[] = [];
    let cpuMs = 400;
    deferV8Optimisation(clock, { v8, cpuMs: () => cpuMs, setFlag: (flag) => flags.push(flag) });
    const lookAfter = (ms: number): void => {
      cpuMs += ms;
      clock.fire();
    };
    return { flags, lookAfter };
  }

  it.each([['11.3.244.8-node.33', '--interrupt-budget=540672', '--interrupt-budget=67584']])(
    'restores the default optimiser flag of V8 %s after 900 ms of CPU time',
    (v8, young, grown) => {
      const { flags, lookAfter } = member(v8);
      expect(flags).toEqual([young]);
      for (const ms of [0, 500, 399]) lookAfter(ms);
      expect(flags).toHaveLength(1);
      for (let i = 0; i < 3; i++) {
        lookAfter(1);
        expect(flags).toEqual([young, grown]);
      }
    },
  );

  it('uses only flags that the running V8 accepts', () => {
    const { flags, lookAfter } = member(process.versions.v8);
    lookAfter(900);
    for (const flag of flags) {
      const r = spawnSync(process.execPath, ['-e', `require('node:v8').setFlagsFromString('${flag}')`], {
        encoding: 'utf8',
      });
      expect([r.status, r.stderr]).toEqual([0, '']);
    }
  });

  it.each(['12.4', '13.6', '14.6', '15.0'])('sets no flags on V8 %s', (v8) => {
    expect(member(v8).flags).toEqual([]);
  });
});
