// Tests when a corrupt row stops a member, what is logged, and how the CORRUPT alarm is raised. The store is a fake.
import { beforeEach, describe, expect, it } from 'vitest';
import type { ProposalCallback } from '../../../../src/api/proposal.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import { utf8Text } from '../../../../src/base/bytes.ts';
import { type LogFields, silentLog } from '../../../../src/base/log.ts';
import { nullPeerTransport } from '../../../../src/server/consensus/peer-transport.ts';
import {
  CorruptRowHandler,
  type CorruptRowHandlerOptions,
} from '../../../../src/server/maintenance/corrupt-row-handler.ts';
import type { StoreCorruptError } from '../../../../src/store/backend.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

let clock: FakeClock;
let hasPeers: boolean;
/** The content of the `meta` bucket. */
let meta: Map<string, Uint8Array>;
let lines: { readonly message: string; readonly fields: LogFields }[];
let proposed: { readonly request: unknown; readonly completion: ProposalCallback }[];
/** What a full scan encounters, in order: an intact row, a corrupt row, or an error that aborts the scan. */
let found: ('sound' | StoreCorruptError | Error)[];
let closed: number;
let rows: CorruptRowHandler;

const damaged = (offset: number, more: Partial<StoreCorruptError> = {}): StoreCorruptError =>
  Object.assign(new Error('wrong checksum'), {
    path: '1.seg',
    offset,
    key: undefined,
    revision: { main: offset, sub: 0 },
    ...more,
  }) as unknown as StoreCorruptError;
const member = {
  memberId: 1n,
  propose: (request: unknown, _auth: undefined, completion: ProposalCallback) =>
    void proposed.push({ request, completion }),
};
const run = (): void => {
  while (clock.step(0));
};
const answer = (error?: Status): void => proposed.shift()?.completion.complete(error, undefined);

beforeEach(() => {
  clock = new FakeClock();
  [hasPeers, meta, lines, proposed, found, closed] = [false, new Map(), [], [], [], 0];
  const note = (message: string, fields: LogFields = {}): void => void lines.push({ message, fields });
  rows = new CorruptRowHandler({
    clock,
    log: { ...silentLog, error: note, warn: note },
    hasPeers: () => hasPeers,
    store: () => ({ lostRows: () => [], isObsoleteRow: () => false }),
    backend: () => ({
      get: (bucket: string, key: Uint8Array) => (bucket === 'meta' ? meta.get(utf8Text(key)) : undefined),
      put: (bucket: string, key: Uint8Array, value: Uint8Array) => {
        expect([bucket, meta.size]).toEqual(['meta', 0]);
        meta.set(utf8Text(key), value);
      },
      scan: (from: number, to: number, { onCorrupt }: { readonly onCorrupt: (error: StoreCorruptError) => void }) => {
        expect([from, to]).toEqual([0, Infinity]);
        return {
          next: () => {
            for (let one = found.shift(); one !== undefined; one = found.shift()) {
              if (one === 'sound') return { value: new Uint8Array(10) };
              if (!('offset' in one)) throw one;
              onCorrupt(one);
            }
            return undefined;
          },
          close: () => closed++,
        };
      },
    }),
  } as unknown as CorruptRowHandlerOptions);
});

describe('CorruptRowHandler on a single member', () => {
  it('raises a CORRUPT alarm and keeps serving the other rows', () => {
    rows.bind(member, nullPeerTransport);
    expect([rows.areServed, proposed]).toEqual([false, []]);
    rows.met(damaged(5));
    // The alarm is proposed asynchronously, not during the operation that found the corrupt row.
    expect(proposed).toEqual([]);
    run();
    expect(proposed.map((p) => p.request)).toEqual([{ alarm: { memberID: 1n, action: 1, alarm: 2 } }]);
    expect(rows.areServed).toBe(true);
    hasPeers = true;
    expect(rows.areServed).toBe(false);
  });

  it('raises the alarm on bind for corruption that was found earlier', () => {
    rows.met(damaged(5));
    run();
    expect(proposed).toEqual([]);
    rows.bind(member, nullPeerTransport);
    expect(proposed).toHaveLength(1);
  });

  it('retries a failed alarm proposal every second, up to 60 attempts', () => {
    rows.bind(member, nullPeerTransport);
    rows.met(damaged(5));
    run();
    answer(errors.timeout);
    clock.step(999);
    expect(proposed).toEqual([]);
    clock.step(1000);
    answer();
    expect(clock.step()).toBe(false);
    rows.bind(member, nullPeerTransport);
    let tries = 0;
    for (; proposed.length > 0; tries++) {
      answer(errors.timeout);
      clock.step();
    }
    expect(tries).toBe(60);
  });

  it('scans once for more corrupt rows and logs each location and key once', () => {
    found = [
      'sound',
      damaged(5, { key: Buffer.from('k'), revision: { main: 7, sub: 0 } }),
      'sound',
      damaged(9, { key: Buffer.from('l') }),
    ];
    rows.met(damaged(5));
    rows.met(damaged(5));
    run();
    rows.met(damaged(9, { key: Buffer.from('l') }));
    run();
    const place = { path: '1.seg', error: 'wrong checksum' };
    expect(lines.map((line) => line.fields)).toEqual([
      { ...place, offset: 5, revision: 5 },
      { ...place, offset: 5, key: 'k', revision: 7 },
      { ...place, offset: 9, key: 'l', revision: 9 },
    ]);
    expect([found, closed]).toEqual([[], 1]);
  });

  it('logs at most 1,000 corrupt rows', () => {
    for (let i = 0; i < 1001; i++) rows.met(damaged(i));
    expect(lines).toHaveLength(1000);
  });

  it('logs and closes a corruption scan that fails', () => {
    found = [new Error('disk gone'), 'sound'];
    rows.met(damaged(5));
    run();
    expect(lines.at(-1)?.fields).toEqual({ event: 'corruptionSearchAborted', error: 'disk gone' });
    expect([closed, found.length]).toEqual([1, 1]);
  });

  it('scans for corrupt rows in time slices', () => {
    found = Array.from({ length: 2000 }, () => 'sound');
    rows.met(damaged(5));
    const { mono } = clock;
    // Each clock read advances the time by 1 ms.
    clock.mono = () => ++clock.now;
    for (let i = 0; i < 3; i++) clock.step();
    clock.mono = mono;
    expect(found.length).toBeGreaterThan(0);
    expect(found.length).toBeLessThan(1950);
    run();
    expect([found.length, closed]).toEqual([0, 1]);
  });
});

it.each([
  { lostUpTo: 1, areServed: false, firstIntactRev: 0 },
  { lostUpTo: 2, areServed: true, firstIntactRev: 3 },
])(
  'records a loss at startup only after revision 1, which has no rows: up to $lostUpTo',
  ({ lostUpTo, ...expected }) => {
    rows.startedWith([], lostUpTo);
    expect({ areServed: rows.areServed, firstIntactRev: rows.firstIntactRev }).toEqual(expected);
  },
);

it.each(['read', 'stream', 'apply', 'hash', 'compaction'] as const)(
  'a %s waits for a row that is being examined',
  (reader) => {
    expect(rows.met(damaged(5, { isUnexamined: true }), reader)).toBe('repairing');
  },
);

it.each(['hash', 'compaction'] as const)(
  'a %s on a single member logs a corrupt row, and raises no alarm',
  (reader) => {
    rows.bind(member, nullPeerTransport);
    expect(rows.met(damaged(5), reader)).toBe('unavailable');
    run();
    expect({ logged: lines.length, proposed, areServed: rows.areServed }).toEqual({
      logged: 1,
      proposed: [],
      areServed: false,
    });
  },
);
