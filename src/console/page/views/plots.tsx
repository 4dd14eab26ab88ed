/** Plots the last minutes of each member, from its metrics. */
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type uPlot from 'uplot';
import type { PlotMetricName, MemberMetricsSample } from '../../protocol.ts';
import { callConsoleApi } from '../api-client.ts';
import { sortRows } from '../table/sorting.tsx';
import { onThemeChange } from '../theme.ts';
import { Notice, Pending, usePolling } from '../components.tsx';
import { formatThousands, t } from '../texts.ts';

const pollMs = 2_000;
/** Number of samples kept per plot: ten minutes' worth. */
const pointsMax = 300;
/**
 * A disk is slow if its syncs in the last minute took more than `slowSyncMs` on average, the limit that etcd
 * recommends. A few syncs are not enough to judge.
 */
const slowPoints = 30;
const slowSyncMs = 10;
const syncsMin = 10;
/** The time axis spans at least this long, so that it has labels from the first sample on, seconds. */
const windowSecondsMin = 60;
/** The first samples are drawn as dots, since they make no line yet. */
const dottedPointsMax = 2;
const tickSeconds = [15, 30, 60, 120, 300, 600, 1_800, 3_600];
const colours = ['--line-1', '--line-2', '--line-3', '--line-4', '--line-5'];

type Values = Readonly<Record<PlotMetricName, number>>;
type Point = (now: Values, before: Values, seconds: number) => number | null;

const rate =
  (name: PlotMetricName): Point =>
  (now, before, seconds) =>
    Math.max(0, now[name] - before[name]) / seconds;
/** The mean duration of the operations between two points, ms; null if there were none. */
const mean =
  (sum: PlotMetricName, count: PlotMetricName): Point =>
  (now, before) => {
    const n = now[count] - before[count];
    return n <= 0 ? null : (1000 * (now[sum] - before[sum])) / n;
  };
const megabytes =
  (name: PlotMetricName): Point =>
  (now) =>
    now[name] / 1e6;

const plots: Readonly<Record<keyof typeof t.plots, Point>> = {
  puts: (now, before, seconds) =>
    (Math.max(0, now.puts - before.puts) + Math.max(0, now.deletes - before.deletes)) / seconds,
  ranges: rate('ranges'),
  txns: rate('txns'),
  watchEvents: rate('watchEvents'),
  sync: mean('syncSeconds', 'syncs'),
  apply: mean('applySeconds', 'applies'),
  size: megabytes('dbBytes'),
  memory: megabytes('memoryBytes'),
};

const timeOfDay = (seconds: number): string => new Date(seconds * 1000).toTimeString().slice(0, 8);

const timeWindow = (first: number, last: number): [number, number] => [Math.min(first, last - windowSecondsMin), last];

type Points = readonly (readonly MemberMetricsSample[])[];

export interface MetricsHistory {
  /** The oldest first. */
  readonly points: Points;
  readonly error: Error | undefined;
}

/** Polls the members' metrics while the view is open. */
export function useMetricsHistory(): MetricsHistory {
  const points = useRef<Points>([]);
  const { error } = usePolling(async (signal) => {
    const { members } = await callConsoleApi('figures', {}, signal);
    points.current = [...points.current, sortRows(members, ({ name }) => name, false)].slice(-pointsMax);
    return points.current;
  }, pollMs);
  return { points: points.current, error };
}

/** Finds members with slow WAL syncs in the last minute, and returns their mean duration, ms. */
export function findSlowDisks(points: Points): readonly { readonly name: string; readonly ms: number }[] {
  const [first, last] = [points.slice(-slowPoints)[0], points.at(-1)];
  return (last ?? []).flatMap(({ id, name, values }) => {
    const before = first?.find((m) => m.id === id)?.values;
    if (values === undefined || before === undefined || values.syncs - before.syncs < syncsMin) return [];
    const ms = plots.sync(values, before, 1) ?? 0;
    return ms < slowSyncMs ? [] : [{ name, ms }];
  });
}

export function MetricsPlots({ points, error }: MetricsHistory): JSX.Element {
  const members = points.at(-1);
  if (members === undefined) return <Pending error={error} />;
  if (members.every((m) => m.values === undefined)) return <Notice>{t.cluster.noFigures}</Notice>;
  return (
    <div class="plots">
      {(Object.keys(plots) as (keyof typeof plots)[]).map((name) => (
        <Plot key={name} name={name} points={points} />
      ))}
    </div>
  );
}

declare global {
  var Plotter: typeof uPlot | undefined;
}

/** Loads the plotting library lazily: it takes the browser as long to parse as the rest of the page. */
function loadPlotter(): typeof uPlot {
  if (globalThis.Plotter === undefined) {
    const script = document.createElement('script');
    script.textContent = document.getElementById('plotter')?.textContent ?? '';
    document.head.append(script);
  }
  return globalThis.Plotter as typeof uPlot;
}

const colourOf = (member: number): string => colours[member % colours.length] ?? '';
const valueText = (value: number | null | undefined): string =>
  value === undefined || value === null ? '–' : value >= 100 ? formatThousands(Math.round(value)) : value.toFixed(1);

function Plot({ name, points }: { name: keyof typeof plots; points: Points }): JSX.Element {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  /** The point under the pointer. */
  const [pointed, setPointed] = useState<number>();
  const members = points.at(-1) ?? [];
  const ids = members.map((m) => m.id).join();
  const times = points.map((p) => (p[0]?.at ?? 0) / 1000);
  const rows = members.map(({ id }) =>
    points.map((now, i) => {
      const one = now.find((m) => m.id === id);
      const before = points[i - 1]?.find((m) => m.id === id);
      if (one?.values !== undefined && (name === 'size' || name === 'memory'))
        return plots[name](one.values, one.values, 1);
      if (one?.values === undefined || before?.values === undefined || one.at <= before.at) return null;
      return plots[name](one.values, before.values, (one.at - before.at) / 1000);
    }),
  );
  useEffect(() => {
    const element = box.current;
    if (element === null || ids === '') return undefined;
    const style = getComputedStyle(element);
    // Colours are passed as functions, since they change with the theme.
    const colour = (variable: string) => (): string => style.getPropertyValue(variable);
    const dots = { show: ({ data }: uPlot) => data[0].length <= dottedPointsMax };
    const axis = { stroke: colour('--quiet'), grid: { stroke: colour('--border'), width: 1 }, ticks: { show: false } };
    const made = new (loadPlotter())(
      {
        width: element.clientWidth,
        height: 140,
        padding: [10, 28, 0, 0],
        legend: { show: false },
        cursor: { y: false, drag: { x: false, y: false }, points: { show: false } },
        hooks: { setCursor: [({ cursor }) => setPointed(cursor.idx ?? undefined)] },
        series: [
          {},
          ...members.map((m, i) => ({
            label: m.name,
            stroke: colour(colourOf(i)),
            width: 1.5,
            spanGaps: true,
            points: { ...dots, fill: colour(colourOf(i)) },
          })),
        ],
        axes: [
          { ...axis, values: (_plot, shown) => shown.map(timeOfDay), space: 70, incrs: tickSeconds, size: 30 },
          { ...axis, size: 48, space: 28 },
        ],
        scales: {
          x: { range: ({ data: [at] }) => timeWindow(at[0] ?? 0, at[at.length - 1] ?? 0) },
          y: { range: (_plot, _min, max) => [0, Math.max(max, 1) * 1.1] },
        },
      },
      [times, ...rows],
      element,
    );
    plot.current = made;
    const observer = new ResizeObserver(() => made.setSize({ width: element.clientWidth, height: 140 }));
    observer.observe(element);
    const ignoreThemes = onThemeChange(() => made.redraw());
    return () => {
      ignoreThemes();
      observer.disconnect();
      made.destroy();
    };
  }, [ids]);
  useEffect(() => plot.current?.setData([times, ...rows]), [points]);
  const at = pointed !== undefined && pointed < times.length ? pointed : times.length - 1;
  return (
    <figure>
      <figcaption>
        {t.plots[name]}
        <span class="space" />
        {pointed !== undefined && <time>{timeOfDay(times[at] ?? 0)}</time>}
      </figcaption>
      <div ref={box} />
      <ul class="legend">
        {members.map((m, i) => (
          <li key={m.id}>
            <i style={{ background: `var(${colourOf(i)})` }} /> <bdi>{m.name || m.id}</bdi>{' '}
            <b>{valueText(rows[i]?.[at])}</b>
          </li>
        ))}
      </ul>
    </figure>
  );
}
