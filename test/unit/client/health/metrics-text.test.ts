import { describe, expect, it } from 'vitest';
import { MetricsRegistry } from '../../../../src/base/metrics.ts';
import { ScrapedMetrics, parseMetricSamples } from '../../../../src/client/health/metrics-text.ts';

describe('ScrapedMetrics', () => {
  it('sums the samples that MetricsRegistry prints, optionally by label', () => {
    const registry = new MetricsRegistry();
    registry.gauge('bytes', 'Help with {braces} 7.').set(1.5e9);
    const calls = registry.counters('calls_total', 'Calls.', ['method', 'code']);
    calls.with('Put', 'a "b" }').inc(3);
    calls.with('Get', 'OK').inc(4);
    const metrics = new ScrapedMetrics(registry.text());
    expect([metrics.sum('bytes'), metrics.sum('calls_total'), metrics.sum('calls_total', 'method="Put"')]).toEqual([
      1.5e9, 7, 3,
    ]);
    expect([metrics.sum('calls'), metrics.sum('calls_total', 'method="Del"')]).toEqual([undefined, undefined]);
  });

  it('computes quantiles over all series, by label, or since an earlier scrape', () => {
    const registry = new MetricsRegistry();
    const times = registry.histograms('seconds', 'Times.', ['type'], [1, 2, 4]);
    for (let i = 0; i < 100; i++) times.with('a').observe(0.5);
    const before = new ScrapedMetrics(registry.text());
    for (let i = 0; i < 100; i++) times.with('b').observe(3);
    const now = new ScrapedMetrics(registry.text());
    expect([now.quantile('seconds', 0.25), now.quantile('seconds', 0.75)]).toEqual([0.5, 3]);
    expect(now.quantile('seconds', 0.99, { labels: /type="a"/ })).toBeCloseTo(0.99);
    expect(now.quantile('seconds', 0.5, { before })).toBe(3);
    expect(now.quantile('seconds', 0.5, { least: 201 })).toBeUndefined();
    expect(now.quantile('none', 0.5)).toBeUndefined();
    times.with('a').observe(9);
    expect(new ScrapedMetrics(registry.text()).quantile('seconds', 1)).toBe(4);
  });
});

describe('Prometheus text parsing', () => {
  const text = [
    '# HELP a Help.',
    'a 1',
    'a{x="1"} 2 1700000000000',
    'a:b_c{x="} 3",y="2"} +Inf',
    'nan NaN',
    '',
    ' b 4',
    'lat_bucket{le="1"} 10',
    'lat_bucket{t="x",le="1"} 0',
    'lat_bucket{t="x",le="3"} 20',
    'lat_bucket{le="3"} 10',
    'lat_bucket{le="+Inf"} 20',
    'lat_bucket{t="x",le="+Inf"} 20',
  ].join('\n');
  const metrics = new ScrapedMetrics(text);

  it('extracts the samples and ignores all other lines', () => {
    expect([...parseMetricSamples(text)].slice(0, 4)).toEqual([
      { name: 'a', labels: '', value: 1 },
      { name: 'a', labels: '{x="1"}', value: 2 },
      { name: 'a:b_c', labels: '{x="} 3",y="2"}', value: Infinity },
      { name: 'nan', labels: '', value: NaN },
    ]);
    expect([metrics.size, metrics.all('a').length, metrics.all('b'), metrics.sum('a')]).toEqual([4, 2, [], 3]);
  });

  it('interpolates histogram quantiles linearly between bucket bounds', () => {
    // The histogram has 10 samples up to 1, 20 between 1 and 3, and 10 above 3.
    const at = (q: number): number | undefined => metrics.quantile('lat', q);
    expect([at(0), at(0.125), at(0.25), at(0.5), at(0.75), at(0.9), at(1)]).toEqual([0, 0.5, 1, 2, 3, 3, 3]);
    expect([metrics.quantile('lat', 0.5, { labels: /t="x"/ }), metrics.quantile('lat', 0.5, { least: 40 })]).toEqual([
      2, 2,
    ]);
    expect(metrics.quantile('lat', 0.5, { least: 41 })).toBeUndefined();
    expect(metrics.quantile('lat', 0.5, { before: metrics })).toBeUndefined();
  });
});
