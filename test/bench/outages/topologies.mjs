// Defines the three-member clusters of `npm run bench -- latency`, in which disk and network delays outweigh CPU time.
import { runIsolated } from './faulty-cluster.mjs';

/**
 * Member 0 is the leader. `roundTripMs` lists the member pairs 0–1, 0–2 and 1–2. `syncMs` lists each member's disk sync
 * time.
 */
export const topologies = {
  zone: { roundTripMs: [1, 1, 1], syncMs: [2, 2, 2] },
  '20ms': { roundTripMs: [20, 20, 20], syncMs: [20, 20, 20] },
  regions: { roundTripMs: [30, 80, 100], syncMs: [2, 2, 2] },
  'slow-disk': { roundTripMs: [1, 1, 1], syncMs: [50, 2, 2] },
};

export const latency = Object.fromEntries(
  Object.keys(topologies).map((name) => [
    `latency-${name}`,
    {
      bare: true,
      run: ({ kind, dir, members }) =>
        runIsolated(new URL('latency.mjs', import.meta.url), [name, kind, dir], members[0].program),
    },
  ]),
);
