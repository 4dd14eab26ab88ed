/**
 * The entry with which `cluster rescue` raises the revision. It follows the member's whole log, because those entries
 * compare revisions and must be applied at their own. It is an update of member 0, which no client can propose, and
 * which etcd and older releases skip. Its context, in version 1: `{"version":1,"bumpRevision":1000000000}`.
 */
import { ConfChangeCodec } from '../../api/gen/raftpb.ts';
import { utf8Bytes, utf8Text } from '../../base/bytes.ts';
import { ConfChangeType, type Entry, EntryType } from '../../raft/types.ts';

/** @param position  the term and index of the new entry */
export function createRevisionBumpEntry(amount: number, position: Pick<Entry, 'Term' | 'Index'>): Entry {
  const context = utf8Bytes(JSON.stringify({ version: 1, bumpRevision: amount }));
  const change = { id: 0n, type: ConfChangeType.ConfChangeUpdateNode, nodeId: 0n, context };
  return { Type: EntryType.EntryConfChange, ...position, Data: ConfChangeCodec.encode(change) };
}

/** The amount by which an entry raises the revision; 0 for any other entry. */
export function readRevisionBump({ Type, Data }: Entry): number {
  if (Type !== EntryType.EntryConfChange) return 0;
  const { id, nodeId, context } = ConfChangeCodec.decode(Data);
  if (id !== 0n || nodeId !== 0n) return 0;
  return Number(/^\{"version":1,"bumpRevision":(\d{1,13})\}$/.exec(utf8Text(context))?.[1] ?? 0);
}
