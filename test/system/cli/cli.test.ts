// Replays command lines recorded from etcd's tools, with tsetcd processes as the client, offline tool and server.
// @module-tag slow
// @module-tag first
// @module-tag long
import { afterAll, describe, expect, it } from 'vitest';
import { loadAreas, runsInProcess } from '../../conformance/cli/corpus.ts';
import { ourPrograms, Replayer } from './replay.ts';

/**
 * TSETCD_FULL=1 runs every scenario. By default, scenarios that take a minute are skipped. So are those that
 * test/conformance already replays in process, except the first in each area.
 */
const slowToo = process.env['TSETCD_FULL'] === '1';

describe("the CLI matches the recorded output of etcd's tools", { timeout: 300_000 }, () => {
  const replayer = new Replayer(ourPrograms);
  afterAll(() => replayer.close());
  for (const { area, scenarios } of loadAreas())
    for (const scenario of scenarios) {
      const name = `${area}/${scenario.name}`;
      const isCovered = runsInProcess(scenario) && scenario !== scenarios.find(runsInProcess);
      if ((scenario.slow === true || isCovered) && !slowToo) continue;
      it.concurrent(name, async () => {
        expect(await replayer.replay(scenario)).toEqual([]);
      });
    }
});
