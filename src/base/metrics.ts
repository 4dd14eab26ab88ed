/**
 * Counters, gauges and histograms that cost a few nanoseconds to update, and their output in
 * Prometheus' text format. Each metric's name, labels and buckets are declared where it is created.
 * Each member has its own registry.
 */

type Labels = Readonly<Record<string, string>>;

export class Counter {
  value = 0;

  inc(by = 1): void {
    this.value += by;
  }
}

export class Gauge {
  value = 0;

  set(value: number): void {
    this.value = value;
  }
  add(by: number): void {
    this.value += by;
  }
}

export class Histogram {
  /** Upper bounds, ascending, without +Inf. */
  readonly bounds: readonly number[];
  /** Values per bucket, not cumulative; the last one counts values above all bounds. */
  readonly counts: Float64Array;
  sum = 0;

  constructor(bounds: readonly number[]) {
    this.bounds = bounds;
    this.counts = new Float64Array(bounds.length + 1);
  }

  observe(value: number): void {
    const { bounds } = this;
    let i = 0;
    while (i < bounds.length && value > (bounds[i] as number)) i++;
    this.counts[i] = (this.counts[i] as number) + 1;
    this.sum += value;
  }
}

/** Returns `count` bounds: `first`, then each `factor` times the previous one. */
export function exponentialBuckets(first: number, factor: number, count: number): number[] {
  const out: number[] = [];
  let v = first;
  for (let i = 0; i < count; i++) {
    // Removes the rounding errors of repeated multiplication.
    out.push(Number(v.toPrecision(12)));
    v *= factor;
  }
  return out;
}

/** Metrics with the same name and different label values; each is created when first used. */
export class MetricFamily<T> {
  readonly labelNames: readonly string[];
  readonly #make: () => T;
  readonly #byKey = new Map<string, { readonly labels: readonly string[]; readonly instrument: T }>();

  constructor(labelNames: readonly string[], make: () => T) {
    this.labelNames = labelNames;
    this.#make = make;
  }

  /** Returns the metric for these label values. On hot paths, keep the result instead of calling this each time. */
  with(...labels: string[]): T {
    const key = labels.length === 1 ? (labels[0] as string) : labels.join('\u0000');
    let entry = this.#byKey.get(key);
    if (entry === undefined) {
      entry = { labels, instrument: this.#make() };
      this.#byKey.set(key, entry);
    }
    return entry.instrument;
  }

  /** Removes one label set. */
  delete(...labels: string[]): void {
    this.#byKey.delete(labels.join('\u0000'));
  }

  /** Removes all label sets; `with` then creates new ones. */
  clear(): void {
    this.#byKey.clear();
  }

  *entries(): Iterable<readonly [readonly string[], T]> {
    for (const e of this.#byKey.values()) yield [e.labels, e.instrument];
  }
}

type Kind = 'counter' | 'gauge' | 'histogram' | 'summary';

interface Metric extends MetricDescriptor {
  readonly help: string;
  readonly write: (out: string[]) => void;
}

/** The declaration of a metric, whether it has values or not. */
export interface MetricDescriptor {
  readonly name: string;
  readonly kind: Kind;
  readonly labels: readonly string[];
  /** Upper bounds of a histogram's buckets, without +Inf. */
  readonly bounds: readonly number[] | undefined;
}

export class MetricsRegistry {
  readonly #metrics = new Map<string, Metric>();
  readonly #collectors: (() => void)[] = [];

  /** Registers a function that updates gauges before each scrape. */
  onCollect(fn: () => void): void {
    this.#collectors.push(fn);
  }

  counter(name: string, help: string): Counter {
    const c = new Counter();
    this.#add(name, 'counter', help, (out) => out.push(formatSample(name, '', c.value)));
    return c;
  }

  gauge(name: string, help: string): Gauge {
    const g = new Gauge();
    this.#add(name, 'gauge', help, (out) => out.push(formatSample(name, '', g.value)));
    return g;
  }

  /**
   * Registers a metric whose value is computed at scrape time. `kind` must match etcd, which exposes some totals as
   * gauges.
   */
  read(name: string, kind: 'counter' | 'gauge', help: string, value: () => number): void {
    this.#add(name, kind, help, (out) => out.push(formatSample(name, '', value())));
  }

  /** Registers gauges that differ in one label, and are computed at scrape time. */
  readGauges(name: string, help: string, label: string, values: () => readonly [string, number][]): void {
    const write = (out: string[]): void => {
      for (const [text, value] of values()) out.push(formatSample(name, formatLabels({ [label]: text }), value));
    };
    this.#add(name, 'gauge', help, write, [label]);
  }

  histogram(name: string, help: string, bounds: readonly number[]): Histogram {
    const h = new Histogram(bounds);
    this.show(name, help, h);
    return h;
  }

  /** Registers an existing histogram. */
  show(name: string, help: string, h: Histogram): void {
    this.#add(name, 'histogram', help, (out) => writeHistogram(out, name, {}, h), [], h.bounds);
  }

  /** Registers existing histograms that differ in one label. */
  registerHistograms(name: string, help: string, label: string, all: Readonly<Record<string, Histogram>>): void {
    this.#add(
      name,
      'histogram',
      help,
      (out) => {
        for (const [value, h] of Object.entries(all)) writeHistogram(out, name, { [label]: value }, h);
      },
      [label],
    );
  }

  counters(name: string, help: string, labelNames: readonly string[]): MetricFamily<Counter> {
    const f = new MetricFamily(labelNames, () => new Counter());
    this.#addFamily(name, 'counter', help, f, (out, labels, c) =>
      out.push(formatSample(name, formatLabels(labels), c.value)),
    );
    return f;
  }

  gauges(name: string, help: string, labelNames: readonly string[]): MetricFamily<Gauge> {
    const f = new MetricFamily(labelNames, () => new Gauge());
    this.#addFamily(name, 'gauge', help, f, (out, labels, g) =>
      out.push(formatSample(name, formatLabels(labels), g.value)),
    );
    return f;
  }

  histograms(
    name: string,
    help: string,
    labelNames: readonly string[],
    bounds: readonly number[],
  ): MetricFamily<Histogram> {
    const f = new MetricFamily(labelNames, () => new Histogram(bounds));
    this.#addFamily(name, 'histogram', help, f, (out, labels, h) => writeHistogram(out, name, labels, h), bounds);
    return f;
  }

  /** Registers a summary that is computed at scrape time: quantile → value. */
  summary(
    name: string,
    help: string,
    value: () => {
      readonly quantiles: readonly (readonly [number, number])[];
      readonly sum: number;
      readonly count: number;
    },
  ): void {
    this.#add(name, 'summary', help, (out) => {
      const v = value();
      for (const [q, x] of v.quantiles) out.push(formatSample(name, `{quantile="${q}"}`, x));
      out.push(formatSample(`${name}_sum`, '', v.sum), formatSample(`${name}_count`, '', v.count));
    });
  }

  #addFamily<T>(
    name: string,
    kind: Kind,
    help: string,
    family: MetricFamily<T>,
    write: (out: string[], labels: Labels, instrument: T) => void,
    bounds?: readonly number[],
  ): void {
    const writeAll = (out: string[]): void => {
      const all = [...family.entries()].sort((a, b) => (a[0].join('\u0000') < b[0].join('\u0000') ? -1 : 1));
      for (const [values, instrument] of all) {
        write(out, Object.fromEntries(family.labelNames.map((n, i) => [n, values[i] ?? ''])), instrument);
      }
    };
    this.#add(name, kind, help, writeAll, family.labelNames, bounds);
  }

  #add(
    name: string,
    kind: Kind,
    help: string,
    write: (out: string[]) => void,
    labels: readonly string[] = [],
    bounds?: readonly number[],
  ): void {
    if (this.#metrics.has(name)) throw new Error(`metric ${name} is declared twice`);
    this.#metrics.set(name, { name, kind, help, write, labels, bounds });
  }

  /** The declarations of all metrics. */
  describe(): readonly MetricDescriptor[] {
    return [...this.#metrics.values()];
  }

  /**
   * All metrics in Prometheus' text format 0.0.4, sorted by name; without families that have no
   * values.
   */
  text(): string {
    for (const fn of this.#collectors) fn();
    const out: string[] = [];
    const sorted = [...this.#metrics.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
    for (const m of sorted) {
      const at = out.length;
      out.push(`# HELP ${m.name} ${m.help}\n# TYPE ${m.name} ${m.kind}\n`);
      m.write(out);
      if (out.length === at + 1) out.length = at;
    }
    return out.join('');
  }
}

function writeHistogram(out: string[], name: string, labels: Labels, h: Histogram): void {
  let total = 0;
  for (let i = 0; i < h.counts.length; i++) {
    total += h.counts[i] as number;
    const bound = h.bounds[i];
    out.push(
      formatSample(
        `${name}_bucket`,
        formatLabels({ ...labels, le: bound === undefined ? '+Inf' : number(bound) }),
        total,
      ),
    );
  }
  out.push(
    formatSample(`${name}_sum`, formatLabels(labels), h.sum),
    formatSample(`${name}_count`, formatLabels(labels), total),
  );
}

function formatSample(name: string, labels: string, value: number): string {
  return `${name}${labels} ${number(value)}\n`;
}

/** Labels sorted by name, as Go's client prints them. */
function formatLabels(labels: Labels): string {
  const names = Object.keys(labels).sort();
  if (names.length === 0) return '';
  // In a histogram, `le` is the last label.
  const ordered = [...names.filter((n) => n !== 'le'), ...names.filter((n) => n === 'le')];
  return `{${ordered.map((n) => `${n}="${(labels[n] ?? '').replace(/\\/g, '\\\\').replace(/\n/g, '\\n').replace(/"/g, '\\"')}"`).join(',')}}`;
}

/** Formats a number like Go's `%g`: with an exponent below 1e-4 and from 1e21 on. */
function number(value: number): string {
  if (value === Infinity) return '+Inf';
  if (value === -Infinity) return '-Inf';
  if (Number.isNaN(value)) return 'NaN';
  const abs = Math.abs(value);
  if (abs !== 0 && (abs >= 1e6 || abs < 1e-4)) {
    const m = /^(-?\d)(\.\d+)?e([+-])(\d+)$/.exec(value.toExponential());
    if (m !== null) return `${m[1]}${m[2] ?? ''}e${m[3]}${(m[4] ?? '').padStart(2, '0')}`;
  }
  return String(value);
}
