// Tests MetricsRegistry: labels, callback metrics, metric descriptions and Go's number format.
import { expect, it } from 'vitest';
import { Histogram, MetricsRegistry } from '../../../src/base/metrics.ts';

/** Returns the sample lines of the metrics text, without the comment lines. */
const samples = (registry: MetricsRegistry): string[] =>
  registry
    .text()
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('#'));

it.each([
  [0, '0'],
  [-5, '-5'],
  [999_999, '999999'],
  [1_000_000, '1e+06'],
  [-1_234_567, '-1.234567e+06'],
  [0.0001, '0.0001'],
  [0.00009, '9e-05'],
  [-0.000012, '-1.2e-05'],
  [1e21, '1e+21'],
  [1.5e100, '1.5e+100'],
  [Infinity, '+Inf'],
  [-Infinity, '-Inf'],
  [NaN, 'NaN'],
])('MetricsRegistry formats %d as %s', (value, text) => {
  const registry = new MetricsRegistry();
  registry.gauge('g', '').set(value);
  expect(samples(registry)).toEqual([`g ${text}`]);
});

it('MetricsRegistry prints one sorted line per label set, with the le label last', () => {
  const registry = new MetricsRegistry();
  const gauges = registry.gauges('a', '', ['zone', 'area']);
  gauges.with('2', 'x').add(5);
  gauges.with('1', 'line\nbreak').set(1);
  gauges.with('2', 'x').add(-2);
  const histograms = registry.histograms('h', '', ['op'], [1, 10]);
  for (const value of [1, 1.5, 10, 11]) histograms.with('put').observe(value);
  expect(samples(registry)).toEqual([
    'a{area="line\\nbreak",zone="1"} 1',
    'a{area="x",zone="2"} 3',
    'h_bucket{op="put",le="1"} 1',
    'h_bucket{op="put",le="10"} 3',
    'h_bucket{op="put",le="+Inf"} 4',
    'h_sum{op="put"} 23.5',
    'h_count{op="put"} 4',
  ]);
  expect(gauges.with('2', 'x')).toBe(gauges.with('2', 'x'));
  gauges.clear();
  histograms.clear();
  expect(registry.text()).toBe('');
  expect(gauges.with('2', 'x').value).toBe(0);
});

it('MetricsRegistry reads callback metrics at scrape time', () => {
  const registry = new MetricsRegistry();
  let now = 1;
  const gauge = registry.gauge('b', '');
  registry.onCollect(() => gauge.set(now * 10));
  registry.read('a_total', 'counter', 'As.', () => now);
  registry.summary('s', 'Ss.', () => ({
    quantiles: [
      [0, 0.5],
      [0.25, now],
    ],
    sum: 7,
    count: 3,
  }));
  const made = new Histogram([2]);
  made.observe(2);
  registry.registerHistograms('m', 'Ms.', 'kind', { x: made, y: new Histogram([]) });
  now = 4;
  expect(samples(registry)).toEqual([
    'a_total 4',
    'b 40',
    'm_bucket{kind="x",le="2"} 1',
    'm_bucket{kind="x",le="+Inf"} 1',
    'm_sum{kind="x"} 2',
    'm_count{kind="x"} 1',
    'm_bucket{kind="y",le="+Inf"} 0',
    'm_sum{kind="y"} 0',
    'm_count{kind="y"} 0',
    's{quantile="0"} 0.5',
    's{quantile="0.25"} 4',
    's_sum 7',
    's_count 3',
  ]);
  expect(registry.text()).toContain('# HELP a_total As.\n# TYPE a_total counter\n');
  expect(registry.text()).toContain('# HELP s Ss.\n# TYPE s summary\n');
});

it('MetricsRegistry describes every declared metric with its labels and bucket bounds', () => {
  const registry = new MetricsRegistry();
  registry.counter('c', '').inc();
  registry.histogram('h', '', [1, 2]);
  registry.histograms('hs', '', ['a'], [3]);
  registry.counters('cs', '', ['a', 'b']);
  const shapes = registry.describe().map(({ name, kind, labels, bounds }) => ({ name, kind, labels, bounds }));
  expect(shapes).toEqual([
    { name: 'c', kind: 'counter', labels: [], bounds: undefined },
    { name: 'h', kind: 'histogram', labels: [], bounds: [1, 2] },
    { name: 'hs', kind: 'histogram', labels: ['a'], bounds: [3] },
    { name: 'cs', kind: 'counter', labels: ['a', 'b'], bounds: undefined },
  ]);
});
