// Creates a test for each scenario recorded from etcd in one API area, such as `kv-put`. Each scenario gets its own
// server.
import { describe, it } from 'vitest';
import { loadArea } from './corpus.ts';
import { replay } from './replay.ts';
import { startServer } from './targets.ts';

/** If TSETCD_ONLY is set, only the scenarios whose names contain its value are run. */
const only = process.env['TSETCD_ONLY'] ?? '';

/**
 * Set `options.waits` to run the scenarios concurrently. This suits scenarios that mostly wait, but not
 * timing-sensitive ones.
 */
export function replayArea(name: string, options: { readonly waits: boolean }): void {
  const area = loadArea(name);
  const group = options.waits ? describe.concurrent : describe;
  group(`${name}: ${area.about}`, () => {
    for (const scenario of area.scenarios) {
      if (!scenario.name.includes(only)) continue;
      it(scenario.name, async () => {
        const server = await startServer(scenario.args);
        try {
          await replay(scenario, server);
        } catch (e) {
          throw new Error(`${e instanceof Error ? e.message : String(e)}\n${server.logTail()}`, { cause: e });
        } finally {
          await server.stop();
        }
      });
    }
  });
}
