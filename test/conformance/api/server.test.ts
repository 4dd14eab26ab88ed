// Replays the maintenance, cluster and gRPC transport scenarios recorded from etcd, and long random request sequences.
import { replayArea } from './areas.ts';

for (const area of ['maintenance', 'cluster', 'grpc']) replayArea(area, { waits: true });
replayArea('random', { waits: false });
