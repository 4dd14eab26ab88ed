/** Measures programs beside a fault, and judges their growth and their rates. */
import type { Sample, Subject } from './subject.ts';

/** A leak grows in every interval. Noise does not, so a program that has grown gets further intervals. */
const intervalsMax = 7;

/** Allowed growth per interval. `objects` applies to each constructor. */
const growthMax = { objects: 15, heapBytes: 500_000, rssAnonBytes: 1_500_000, descriptors: 0 };
/** A bystander also keeps what its clients write. */
const storedObjectsMax = 100;

/** Per simulated second. */
export interface Rates {
  readonly dials: number;
  readonly calls: number;
  readonly logBytes: number;
}
export const rateNames = ['dials', 'calls', 'logBytes'] as const;

export interface Measurement {
  readonly subject: Subject;
  /** Undefined if the program has exited. */
  readonly rates?: Rates;
  /** What has grown in every interval, and by how much in the last one. */
  readonly leaks: ReadonlyMap<string, number>;
}

export interface MeasureOptions {
  /** In simulated time. The first interval is not measured: timeouts expire, backoffs grow and code is compiled. */
  readonly intervalMs: number;
  /** Members whose clocks keep their real speed. They are sampled whenever the others have been. */
  readonly bystanders?: readonly Subject[];
  /** Runs once in each interval. */
  readonly load?: () => Promise<unknown>;
}

export async function measure(subjects: readonly Subject[], options: MeasureOptions): Promise<Measurement[]> {
  const { intervalMs, bystanders = [], load } = options;
  const sample = async (running: readonly Subject[]): Promise<Map<Subject, Sample | undefined>> => {
    const sampleAll = (some: readonly Subject[], ms: number) =>
      Promise.all(some.map(async (subject) => [subject, await subject.sampleAfter(ms)] as const));
    const [samples] = await Promise.all([sampleAll(running, intervalMs), load?.()]);
    return new Map([...samples, ...(await sampleAll(bystanders, 0))]);
  };
  const first = await sample(subjects);
  const latest = new Map(first);
  const results = new Map<Subject, Measurement>();
  const isOpen = (subject: Subject): boolean => results.get(subject)?.leaks.size !== 0;
  for (let intervals = 1; intervals <= intervalsMax && [...first.keys()].some(isOpen); intervals++) {
    // A bystander grows only if the others are at work.
    for (const [subject, after] of await sample(bystanders.some(isOpen) ? subjects : subjects.filter(isOpen))) {
      const before = first.get(subject);
      if (!isOpen(subject)) continue;
      if (before === undefined || after === undefined) results.set(subject, { subject, leaks: new Map() });
      else {
        const seconds = Math.max(after.atMs - before.atMs, intervals * intervalMs) / 1000;
        const [dials, calls, logBytes] = rateNames.map((name) => (after[name] - before[name]) / seconds);
        const rates = { dials, calls, logBytes } as Rates;
        const grown = [
          ...findGrowth(
            latest.get(subject)!,
            after,
            bystanders.includes(subject) ? storedObjectsMax : growthMax.objects,
          ),
        ];
        const leaks = new Map(grown.filter(([name]) => results.get(subject)?.leaks.has(name) ?? true));
        results.set(subject, { subject, rates, leaks });
        latest.set(subject, after);
      }
    }
  }
  return [...results.values()];
}

/** The measures that have grown by more than is allowed, and by how much. */
function findGrowth(before: Sample, after: Sample, objectsMax: number): Map<string, number> {
  const growths = [
    ...Object.entries(after.objects).map(([name, n]) => [name, n - (before.objects[name] ?? 0), objectsMax] as const),
    ...(['heapBytes', 'rssAnonBytes', 'descriptors'] as const).map(
      (name) => [name, after[name] - before[name], growthMax[name]] as const,
    ),
  ];
  return new Map(growths.filter(([, growth, max]) => growth > max).map(([name, growth]) => [name, growth]));
}
