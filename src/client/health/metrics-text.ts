/** Reads the text of a member's `/metrics`. */

export interface MetricSample {
  readonly name: string;
  /** The labels as written, in braces; empty without labels. */
  readonly labels: string;
  readonly value: number;
}

export function* parseMetricSamples(text: string): Generator<MetricSample, void> {
  for (const line of text.split('\n')) {
    const [, name, labels = '', value = ''] = /^([a-zA-Z_:][a-zA-Z0-9_:]*)(\{.*\})? (\S+)/.exec(line) ?? [];
    if (name !== undefined) yield { name, labels, value: value === '+Inf' ? Infinity : Number(value) };
  }
}

export interface QuantileOptions {
  readonly least?: number;
  /** Counts only the series whose labels match. */
  readonly labels?: RegExp;
  /** An earlier scrape: only the increase since then is counted. */
  readonly before?: ScrapedMetrics | undefined;
}

/** All samples of one scrape, by name. */
export class ScrapedMetrics {
  readonly #samples = new Map<string, MetricSample[]>();

  constructor(text: string) {
    for (const sample of parseMetricSamples(text)) {
      this.#samples.getOrInsert(sample.name, []).push(sample);
    }
  }

  get size(): number {
    return this.#samples.size;
  }

  all(name: string): readonly MetricSample[] {
    return this.#samples.get(name) ?? [];
  }

  /** The sum over all series whose labels contain `labels`; undefined when there is none. */
  sum(name: string, labels = ''): number | undefined {
    const found = this.all(name).filter((s) => s.labels.includes(labels));
    return found.length === 0 ? undefined : found.reduce((sum, s) => sum + s.value, 0);
  }

  /**
   * A quantile over all series of a histogram, estimated as Prometheus does. Undefined with fewer
   * than `least` observations.
   */
  quantile(name: string, q: number, { least = 1, labels, before }: QuantileOptions = {}): number | undefined {
    const buckets = this.#buckets(name, labels, before);
    const total = buckets.at(-1)?.[1] ?? 0;
    if (total < least) return undefined;
    let [low, below] = [0, 0];
    for (const [bound, upTo] of buckets) {
      // A value above the last finite bound is reported as that bound.
      if (upTo >= q * total)
        return bound === Infinity ? low : low + ((bound - low) * (q * total - below)) / Math.max(1, upTo - below);
      [low, below] = [bound, upTo];
    }
    return low;
  }

  /**
   * Counts a histogram's observations that exceed `border` and were made since the scrape `before`. Buckets have fixed
   * bounds, so `border` is rounded up to the nearest bucket bound, which is returned as `bound`.
   */
  above(
    name: string,
    border: number,
    before: ScrapedMetrics | undefined,
  ): { readonly count: number; readonly of: number; readonly bound: number } {
    const buckets = this.#buckets(name, undefined, before);
    const of = buckets.at(-1)?.[1] ?? 0;
    const [bound, upTo] = buckets.find(([b]) => b >= border) ?? [Infinity, of];
    return { count: of - upTo, of, bound };
  }

  /** The upper bounds of a histogram's buckets, and the number of observations up to each. */
  #buckets(
    name: string,
    labels: RegExp | undefined,
    before: ScrapedMetrics | undefined,
  ): (readonly [bound: number, upTo: number])[] {
    const counts = new Map<number, number>();
    const add = (from: ScrapedMetrics, sign: 1 | -1): void => {
      for (const sample of from.all(`${name}_bucket`)) {
        if (labels?.test(sample.labels) === false) continue;
        const bound = /[{,]le="([^"]*)"/.exec(sample.labels)?.[1] ?? '';
        const at = bound === '+Inf' ? Infinity : Number(bound);
        counts.set(at, (counts.get(at) ?? 0) + sign * sample.value);
      }
    };
    add(this, 1);
    if (before !== undefined) add(before, -1);
    return [...counts].sort(([a], [b]) => a - b);
  }
}

/** The version of tsetcd in a member's metrics; undefined for etcd. */
export function tsetcdVersionFromMetrics(metrics: ScrapedMetrics): string | undefined {
  return /version="([^"]*)"/.exec(metrics.all('tsetcd_build_info')[0]?.labels ?? '')?.[1];
}
