// Replays the recorded watch, lease, lock and election scenarios.
import { replayArea } from './areas.ts';

for (const area of ['watch', 'lease', 'lock', 'election']) replayArea(area, { waits: true });
