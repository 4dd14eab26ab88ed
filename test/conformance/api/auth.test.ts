// Replays the recorded auth scenarios: the admin RPCs, and what each permission allows.
import { replayArea } from './areas.ts';

for (const area of ['auth-admin', 'auth-permissions']) replayArea(area, { waits: false });
