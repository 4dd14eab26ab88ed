// Replays the JSON gateway scenarios recorded from etcd.
import { replayArea } from './areas.ts';

replayArea('gateway', { waits: true });
