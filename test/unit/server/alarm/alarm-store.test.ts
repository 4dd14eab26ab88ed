import { describe, expect, it } from 'vitest';
import { alarmName, AlarmStore } from '../../../../src/server/alarm/alarm-store.ts';
import { ModelBackend } from '../mvcc/model-backend.ts';

const noSpace = 1;
const corrupt = 2;

describe('AlarmStore', () => {
  it('activates and deactivates alarms by member and type', () => {
    const store = new AlarmStore(new ModelBackend());
    expect(store.isRaised(noSpace)).toBe(false);
    const raised = store.activate(7n, noSpace);
    expect(store.activate(7n, noSpace)).toBe(raised);
    store.activate(8n, noSpace);
    store.activate(0n, corrupt);
    expect(store.list(0)).toEqual([
      { memberId: 7n, alarm: noSpace },
      { memberId: 8n, alarm: noSpace },
      { memberId: 0n, alarm: corrupt },
    ]);
    expect(store.list(corrupt)).toHaveLength(1);
    expect(store.deactivate(9n, noSpace)).toBeUndefined();
    expect(store.deactivate(7n, corrupt)).toBeUndefined();
    expect(store.deactivate(7n, noSpace)).toEqual({ memberId: 7n, alarm: noSpace });
    expect(store.isRaised(noSpace)).toBe(true);
    store.deactivate(8n, noSpace);
    expect(store.isRaised(noSpace)).toBe(false);
    expect(store.isRaised(corrupt)).toBe(true);
  });

  it('lists alarms sorted by type, then by member', () => {
    const backend = new ModelBackend();
    const store = new AlarmStore(backend);
    for (const [member, alarm] of [
      [3n, corrupt],
      [9n, noSpace],
      [1n, corrupt],
      [2n ** 63n, noSpace],
      [4n, noSpace],
    ] as const)
      store.activate(member, alarm);
    const sorted = [4n, 9n, 2n ** 63n, 1n, 3n];
    expect(store.list(0).map((a) => a.memberId)).toEqual(sorted);
    expect(new AlarmStore(backend).list(0).map((a) => a.memberId)).toEqual(sorted);
    expect([0, 1, 2, 3].map(alarmName)).toEqual(['NONE', 'NOSPACE', 'CORRUPT', 'UNKNOWN']);
  });

  it('persists alarms in etcd’s format across a restart', () => {
    const backend = new ModelBackend();
    new AlarmStore(backend).activate(0x667880157b8812c8n, noSpace);
    // The expected key was copied from a database file that etcd wrote.
    expect(backend.entries('alarm').map(([key, value]) => [Buffer.from(key).toString('hex'), value.length])).toEqual([
      ['08c8a5a0dcd782a0bc661001', 0],
    ]);
    const again = new AlarmStore(backend);
    expect(again.list(0)).toEqual([{ memberId: 0x667880157b8812c8n, alarm: noSpace }]);
    again.deactivate(0x667880157b8812c8n, noSpace);
    expect(backend.entries('alarm')).toEqual([]);
    again.restore();
    expect(again.isRaised(noSpace)).toBe(false);
  });
});
