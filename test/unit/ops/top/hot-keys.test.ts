import { describe, expect, it } from 'vitest';
import { HeavyHitterCounter, HotKeyTracker } from '../../../../src/ops/top/hot-keys.ts';

const names = (hot: readonly { readonly name: Uint8Array }[]): string[] =>
  hot.map((h) => Buffer.from(h.name).toString());

describe('hot key tracking', () => {
  it('HeavyHitterCounter finds a frequent key among 50,000 rare ones in bounded memory', () => {
    const frequent = new HeavyHitterCounter(100);
    let most = 0;
    for (let i = 0; i < 50_000; i++) {
      frequent.add(`rare ${i}`);
      if (i % 5 === 0) frequent.add('often');
      most = Math.max(most, frequent.counts.size);
    }
    expect(most).toBe(100);
    const [first] = [...frequent.counts].sort(([, a], [, b]) => b - a);
    expect(first?.[0]).toBe('often');
    expect(first?.[1]).toBeGreaterThanOrEqual(10_000 - frequent.lost);
    expect(first?.[1]).toBeLessThanOrEqual(10_000);
  });

  it('HotKeyTracker groups siblings for a reader, unless their prefix already says it', () => {
    const hot = new HotKeyTracker(1, { isGrouped: true });
    for (let i = 0; i < 200; i++) hot.changed(Buffer.from(`/jfs\xfdA/${i}`, 'latin1'));
    for (let i = 0; i < 100; i++) hot.changed(Buffer.from(`/pods/pod-${i}`));
    for (let i = 0; i < 50; i++) hot.changed(Buffer.from('leader-key'));
    expect(hot.folders(9)).toEqual([
      { name: Buffer.concat([Buffer.from('/jfs\xfd', 'latin1'), Buffer.from('…')]), changes: 200 },
      { name: Buffer.from('/pods/'), changes: 100 },
    ]);
  });

  it('HotKeyTracker reports the busiest keys and prefixes, and forgets them after two periods', () => {
    const hot = new HotKeyTracker(2);
    for (let i = 0; i < 100; i++) hot.changed(Buffer.from(`/registry/pods/default/pod-${i}`));
    for (let i = 0; i < 10; i++) hot.changed(Buffer.from(`jobs/${i}/state`));
    hot.changed(Buffer.from('single'));
    expect(names(hot.folders(2))).toEqual(['/registry/pods/default/', 'jobs/']);
    hot.next();
    hot.changed(Buffer.from('single'));
    expect(names(hot.keys(1))).toEqual(['single']);
    hot.next();
    hot.next();
    expect([hot.keys(9), hot.folders(9)]).toEqual([[], []]);
  });
});
