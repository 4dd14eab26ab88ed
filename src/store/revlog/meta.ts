/** Encodes, in etcd's format, the meta keys whose values are stored in commit records. */
import type { ConfState, MemberId } from '../../raft/types.ts';

/** Encodes a raft index or term as a big-endian u64. */
export function encodeMetaIndex(n: number): Buffer {
  const b = Buffer.alloc(8);
  b.writeBigUInt64BE(BigInt(n), 0);
  return b;
}

export function decodeMetaIndex(b: Uint8Array): number {
  return Number(Buffer.from(b).readBigUInt64BE(0));
}

/** JSON as etcd writes it: ids as plain numbers, empty lists left out. */
export function encodeConfStateJson(c: ConfState): Buffer {
  const list = (name: string, ids: readonly MemberId[]): string[] =>
    ids.length === 0 ? [] : [`"${name}":[${ids.join(',')}]`];
  const parts = [
    ...list('voters', c.voters),
    ...list('learners', c.learners),
    ...list('voters_outgoing', c.votersOutgoing),
    ...list('learners_next', c.learnersNext),
    `"auto_leave":${c.autoLeave}`,
  ];
  return Buffer.from(`{${parts.join(',')}}`, 'latin1');
}

/**
 * Parses etcd's JSON encoding of a ConfState. Extracts the ids from the text directly, since `JSON.parse` would round
 * 64-bit integers.
 */
export function parseConfStateJson(json: Uint8Array): ConfState {
  const text = Buffer.from(json).toString('utf8');
  const list = (name: string): MemberId[] => {
    const m = new RegExp(`"${name}"\\s*:\\s*\\[([^\\]]*)\\]`).exec(text);
    const inner = m?.[1]?.trim() ?? '';
    return inner === '' ? [] : inner.split(',').map((id) => BigInt(id.trim()) as MemberId);
  };
  return {
    voters: list('voters'),
    learners: list('learners'),
    votersOutgoing: list('voters_outgoing'),
    learnersNext: list('learners_next'),
    autoLeave: /"auto_leave"\s*:\s*true/.test(text),
  };
}
