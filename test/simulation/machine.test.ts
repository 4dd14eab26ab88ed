/** Tests the simulated machine's crash and restart, on which fault injection relies. */
import { expect, it } from 'vitest';
import { Cluster } from './cluster.ts';
import { generatePlan } from './knobs.ts';
import { World } from './world.ts';

/** Both a first start and a restart perform at least this many disk operations. */
const operationsMax = 15;

it('a simulated machine can crash at any disk operation of start-up and serves after a restart', async () => {
  for (const lives of [1, 2]) {
    for (let k = 1; k <= operationsMax; k++) {
      const world = new World(k);
      const cluster = new Cluster(world, { ...generatePlan(1).knobs, members: 1 }, undefined);
      cluster.begin();
      let died = 0;
      cluster.onDied = (machine) => {
        died++;
        expect(machine.process).toBeUndefined();
        world.after(500, () => machine.start());
      };
      cluster.bootstrap(1);
      const [machine] = cluster.machines;
      if (machine === undefined) throw new Error('there is one machine');
      const serves = (): boolean => machine.process?.channel !== undefined;
      if (lives === 2) {
        await world.runTo(30_000, serves);
        machine.powerOff();
        machine.start();
      }
      machine.disk.crashAt = machine.disk.operations + k;
      await world.runTo(world.now + 30_000, () => died === 1 && serves());
      cluster.end();
      expect(world.failure).toBeUndefined();
      expect(died, `life ${lives}, operation ${k}`).toBe(1);
      expect(serves(), `life ${lives}, operation ${k}`).toBe(true);
    }
  }
}, 120_000);
