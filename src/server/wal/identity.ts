/** Reads the member id and cluster id from a WAL, without opening it for writing. */
import type { Disk } from '../../base/disk.ts';
import { Metadata } from '../../api/gen/etcdserverpb.ts';
import { WalRecordType } from './format.ts';
import { listWalSegments } from './replay.ts';
import { WalSegmentReader } from './segment-reader.ts';

/** Undefined when there is no log. @throws WalError, DiskError */
export function readWalIdentity(
  disk: Disk,
  dir: string,
): { readonly memberId: bigint; readonly clusterId: bigint } | undefined {
  // Every segment begins with the member and cluster IDs, so reading the newest one is enough.
  const newest = disk.stat(dir) === undefined ? undefined : listWalSegments(disk, dir).at(-1);
  if (newest === undefined) return undefined;
  const file = disk.open(`${dir}/${newest.name}`, { write: false });
  try {
    const records = new WalSegmentReader(file, { crc: 0, isLast: true });
    while (records.next() === 'record') {
      if (records.type !== WalRecordType.metadata) continue;
      const { NodeID, ClusterID } = Metadata.decode(records.buffer.subarray(records.from, records.to));
      return { memberId: NodeID, clusterId: ClusterID };
    }
    return undefined;
  } finally {
    file.close();
  }
}
