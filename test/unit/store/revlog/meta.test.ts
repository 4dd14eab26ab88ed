// Tests that raft metadata is encoded as in etcd's store. In a ConfState, IDs are 64-bit numbers and empty lists are
// omitted.
import { expect, it } from 'vitest';
import type { ConfState } from '../../../../src/raft/types.ts';
import {
  encodeConfStateJson,
  decodeMetaIndex,
  encodeMetaIndex,
  parseConfStateJson,
} from '../../../../src/store/revlog/meta.ts';

const none: ConfState = { voters: [], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };

it.each<[string, ConfState]>([
  ['{"auto_leave":false}', none],
  ['{"voters":[18446744073709551615,2],"auto_leave":false}', { ...none, voters: [2n ** 64n - 1n, 2n] }],
  [
    '{"voters":[1],"learners":[2],"voters_outgoing":[3],"learners_next":[4,5],"auto_leave":true}',
    { voters: [1n], learners: [2n], votersOutgoing: [3n], learnersNext: [4n, 5n], autoLeave: true },
  ],
])('ConfState round-trips through the JSON %s', (json, confState) => {
  expect(encodeConfStateJson(confState).toString()).toBe(json);
  expect(parseConfStateJson(Buffer.from(json))).toEqual(confState);
  expect(parseConfStateJson(Buffer.from(json.replace(/[[\]:,]/g, ' $& ')))).toEqual(confState);
});

it('encodeMetaIndex round-trips an index as eight big-endian bytes', () => {
  expect([...encodeMetaIndex(2 ** 40 + 258)]).toEqual([0, 0, 1, 0, 0, 0, 1, 2]);
  expect([0, 7, Number.MAX_SAFE_INTEGER].map((n) => decodeMetaIndex(encodeMetaIndex(n)))).toEqual([
    0,
    7,
    Number.MAX_SAFE_INTEGER,
  ]);
});
