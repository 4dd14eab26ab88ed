// Tests the small PromQL evaluator that other tests use for alert rules and dashboards. The expected results were
// calculated by hand from the Prometheus documentation.
import { describe, expect, it } from 'vitest';
import { evaluate, SeriesTable } from '../../support/promql.ts';

/** Builds a table from series written as `name{label="x"} value@time value@time …`. */
function table(...texts: readonly string[]): SeriesTable {
  const t = new SeriesTable();
  for (const text of texts) {
    const m = /^(\w+)(?:\{(.*?)\})? (.*)$/.exec(text);
    const labels = Object.fromEntries(
      [...(m?.[2] ?? '').matchAll(/(\w+)="([^"]*)"/g)].map((l) => [l[1] ?? '', l[2] ?? '']),
    );
    for (const point of (m?.[3] ?? '').split(' ')) {
      const [value, at] = point.split('@').map(Number);
      t.add({ ...labels, __name__: m?.[1] ?? '' }, at ?? 0, value ?? 0);
    }
  }
  return t;
}

const values = (expression: string, t: SeriesTable, at: number): number[] =>
  evaluate(expression, t, at).map((e) => e.value);

describe('PromQL test evaluator: instant queries', () => {
  const t = table('a{x="1",y="p"} 1@0 2@60', 'a{x="2",y="q"} 10@0 20@60', 'b{x="1",y="p"} 5@60');
  it.each([
    ['a', [2, 20]],
    ['a{x="1"}', [2]],
    ['a{x!="1"}', [20]],
    ['a{x=~"1|3"}', [2]],
    ['a{y!~"p.*"}', [20]],
    ['c', []],
    ['sum(a)', [22]],
    ['sum(a) by (x)', [2, 20]],
    ['sum by (x) (a)', [2, 20]],
    ['sum without (x, y) (a)', [22]],
    ['count(a)', [2]],
    ['max(a) - min(a)', [18]],
    ['avg(a)', [11]],
    ['a + b', [7]],
    ['a > 3', [20]],
    ['a > bool 3', [0, 1]],
    ['3 < a', [20]],
    ['2 + 3 * 4', [14]],
    ['100 * a / a', [100, 100]],
    ['a and b', [2]],
    ['a unless b', [20]],
    ['b or a', [5, 20]],
    ['absent(a)', []],
    ['absent(c{x="1"})', [1]],
  ] as [string, number[]][])('evaluates %s', (expression, expected) => {
    expect(values(expression, t, 60)).toEqual(expected);
  });

  it('ignores samples older than five minutes', () => {
    expect(values('a', t, 60 + 299)).toEqual([2, 20]);
    expect(values('a', t, 60 + 301)).toEqual([]);
  });
});

describe('PromQL test evaluator: functions', () => {
  // A counter that grows by ten per minute, and is reset once.
  const t = table('c{i="1"} 100@0 110@60 120@120 5@180 15@240');
  it('rate and increase extrapolate to the range boundaries and handle counter resets', () => {
    // The range excludes the sample at 0 s. The others grow by 10 + 5 + 10 in 180 s, which is extrapolated to 240 s.
    expect(values('increase(c[4m])', t, 240)[0]).toBeCloseTo((25 * 240) / 180, 9);
    expect(values('rate(c[4m])', t, 240)[0]).toBeCloseTo(25 / 180, 9);
    expect(values('rate(c[30s])', t, 240)).toEqual([]);
  });

  it('increase does not extrapolate a counter below zero', () => {
    expect(values('increase(z[10m])', table('z 0@0 6@60'), 60)).toEqual([6]);
  });

  it('evaluates changes, last_over_time and predict_linear over a range', () => {
    expect(values('changes(c[1h])', t, 240)).toEqual([4]);
    expect(values('last_over_time(c[5m])', t, 300)).toEqual([15]);
    expect(values('predict_linear(g[1h], 60)', table('g 0@0 10@60 20@120'), 120)[0]).toBeCloseTo(30, 9);
  });

  it('evaluates increase over a subquery', () => {
    expect(values('increase((max(g) or 0*absent(g))[10m:1m])', table('g 4@0 4@60 6@120'), 120)[0]).toBeGreaterThan(1.9);
    expect(values('increase((max(h) or 0*absent(h))[10m:1m])', table('g 4@0'), 120)).toEqual([0]);
  });

  it('histogram_quantile interpolates within a bucket and handles +Inf and empty histograms', () => {
    const h = table('h{le="1"} 10@0', 'h{le="2"} 20@0', 'h{le="4"} 20@0', 'h{le="+Inf"} 20@0');
    expect(values('histogram_quantile(0.75, h)', h, 0)).toEqual([1.5]);
    expect(values('histogram_quantile(0.99, sum(h) by (le)) > 1.9', h, 0)[0]).toBeCloseTo(1.98, 9);
    expect(values('histogram_quantile(0.99, h)', table('h{le="1"} 0@0', 'h{le="+Inf"} 5@0'), 0)).toEqual([1]);
    expect(values('histogram_quantile(0.5, h)', table('h{le="1"} 0@0', 'h{le="+Inf"} 0@0'), 0)).toEqual([NaN]);
  });
});

it.each(['a +', 'a{x="1"', 'rate(a)', 'nothing_known(a)', 'a[5m]', 'sum(a) by', '1 > 2', 'a $ b'])(
  'the PromQL test evaluator rejects %s',
  (expression) => {
    expect(() => evaluate(expression, table('a 1@0', 'b 1@0'), 0)).toThrow();
  },
);
