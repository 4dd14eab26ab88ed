// Turns the results of run.mjs into the tables of BENCHMARKS.md. All figures of a row come from one round.

/** An outage varies too much for fewer rounds. */
export const outageRoundsMin = 5;

/** @returns the round in which `score` has its median; undefined if no round has a score */
function findMedianRound(rounds, score) {
  const scored = rounds.filter((round) => Number.isFinite(score(round))).sort((a, b) => score(a) - score(b));
  return scored[scored.length >> 1];
}

/** Each round of a workload, as the metrics by kind of server. */
const listRounds = (runs = {}) =>
  (runs.tsetcd ?? []).map((_, i) => Object.fromEntries(Object.entries(runs).map(([kind, list]) => [kind, list[i]])));

const findByRatio = (runs, metric) => findMedianRound(listRounds(runs), (r) => r.tsetcd[metric] / r.etcd?.[metric]);

const fixed = (value, digits) =>
  value.toLocaleString('en-US', { minimumFractionDigits: digits, maximumFractionDigits: digits });
const figure = (value) => fixed(value, value >= 100 || Number.isInteger(value) ? 0 : value >= 10 ? 1 : 2);
const bold = (text, isBold) => (isBold ? `**${text}**` : text);
function ratio(etcd, ours, isRate = false) {
  const text = fixed(ours / etcd, ours / etcd < 0.1 ? 3 : 2);
  return bold(text, isRate ? Number(text) < 1 : Number(text) > 1);
}
const compare = ({ etcd, tsetcd }, metric, { isRate, format = figure } = {}) => [
  format(etcd[metric]),
  format(tsetcd[metric]),
  ratio(etcd[metric], tsetcd[metric], isRate),
];
const whole = (value) => fixed(value, 0);

function compareLoad(results, [label, load, metric]) {
  const round = findByRatio(results.secure, `${load} ${metric}`);
  return round && [label, `\`${load}\``, ...compare(round, `${load} ${metric}`, { isRate: metric === 'rate' })];
}

const rates = {
  head: 'operations per second | name | etcd | tsetcd | ratio',
  rows: [
    ['puts, 300 clients', 'put-300'],
    ['the same on members that have just started', 'first-put-300'],
    ['puts, ten clients', 'put-10'],
    ['puts, one client', 'put-1'],
    ['the same on members that have just started', 'first-put-1'],
    ['puts of 10 kB, on new members', 'put-10kB'],
    ['puts of 200 kB, on new members', 'put-200kB'],
    ['linearizable reads, 300 clients', 'get-300'],
    ['linearizable reads, one client', 'get-1'],
    ['reads of 500 keys', 'list'],
    ['transactions of eight puts', 'txn'],
    ['read-modify-write transactions', 'stm'],
    ['acquisitions of one contended lock', 'lock'],
    ['lease renewals', 'keepalive'],
    ['events, 500 watchers on ten connections', 'watch'],
    ['events, 1,000 watchers on one stream', 'watch-stream'],
    ['events, 5,000 watchers on 500 connections', 'watch-5000'],
    ['new TLS connections', 'connect'],
    ['commands with a password login', 'login'],
    ['`snapshot save`', 'snapshot'],
    ['`endpoint hashkv`', 'hashkv'],
  ],
  cells: (results, row) => compareLoad(results, [...row, 'rate']),
};

const costs = {
  head: 'cost | name | etcd | tsetcd | ratio',
  rows: [
    ['p99 latency of puts, 300 clients, ms', 'put-300', 'p99ms'],
    ['p99 latency at 100 puts per second, ms', 'put-paced', 'p99ms'],
    ['CPU time of 30,000 puts, ms', 'put-300', 'cpuMs'],
    ['CPU time of 300 puts of 200 kB, ms', 'put-200kB', 'cpuMs'],
    ['CPU time of 5 idle seconds, ms', 'idle', 'cpuMs'],
    ['memory of an idle member, MB', 'idle', 'MB'],
    ['memory after small puts, MB', 'put-300', 'MB'],
    ['memory after the puts of 200 kB, MB', 'put-200kB', 'MB'],
    ['the same after 30 s of rest, MB', 'rest', 'MB'],
  ],
  cells: compareLoad,
};

const authChanges = {
  head: 'change of a role | name | etcd | tsetcd',
  rows: [
    ["CPU time beside 10,000 watch streams of another role's user, ms", 'auth-change', 'changeCpuMs'],
    [
      "a light client's longest wait, with 100 users of a role of 10,000 ranges, ms",
      'auth-ranges',
      'unrelated change wait ms',
    ],
    [
      "an event's longest delay, with 100,000 watches whose role keeps gaining ranges, ms",
      'auth-watches',
      'grants longest delay ms',
    ],
  ],
  cells(results, [label, workload, metric]) {
    const round = findMedianRound(listRounds(results[workload]), ({ tsetcd }) => tsetcd[metric]);
    const show = (value) => (Number.isFinite(value) ? figure(value) : 'not measured');
    return round && [label, `\`${workload}\``, show(round.etcd?.[metric]), show(round.tsetcd[metric])];
  },
};

const ceilings = {
  head: 'operations | name | estimated ceiling of a member, per second | estimated cores',
  rows: [
    ['puts, all of which every member applies', 'put-300'],
    ['linearizable reads', 'get-300'],
    ['lease renewals, all of which the leader handles', 'keepalive'],
    ['events', 'watch-stream'],
    ['new TLS connections', 'connect'],
  ],
  cells(results, [label, load]) {
    const cores = ({ etcd, tsetcd }) => etcd?.[`${load} busiestMemberMs`] / tsetcd[`${load} mainThreadMs`];
    const round = findMedianRound(listRounds(results.secure), cores);
    if (round === undefined) return undefined;
    const ceiling = (1000 * round.tsetcd[`${load} operations`]) / round.tsetcd[`${load} mainThreadMs`];
    return [label, `\`${load}\``, whole(Number(ceiling.toPrecision(2))), fixed(cores(round), 1)];
  },
};

const storeRows = [
  ['writing the store', 'fill'],
  ['updates by compare-and-swap at full speed, under watches', 'churn'],
  ['the same at 1,000 per second', 'paced churn'],
  ['a restart', 'restart'],
  ['listing keys without values', 'keys-only'],
  ['paged lists', 'list'],
  ['a resumed watch', 'resume'],
  ['`endpoint hashkv`', 'hashkv'],
  ['overwriting half of the keys', 'rewrite'],
  ['the compaction after that', 'compaction'],
  ['`defrag`', 'defrag'],
  ['`snapshot save` to the same disk', 'save'],
  ['`snapshot restore` to that disk, and the first start', 'restore'],
];

const storeWork = {
  head: 'work | CPU time, s: etcd | tsetcd | ratio | duration, s: etcd | tsetcd | ratio | memory, MB: etcd | tsetcd | ratio',
  rows: [...storeRows, ['a joining member', 'join'], ['the leader, while that member joins', 'join leader']],
  cells(results, [label, name]) {
    const round = findByRatio(results['large-store'], `${name} CPU s`);
    return round && [label, ...['CPU s', 's', 'MB'].flatMap((metric) => compare(round, `${name} ${metric}`))];
  },
};

const storeLatency = {
  head: 'during | p99 of puts, ms: etcd | tsetcd | ratio | longest put, ms: etcd | tsetcd | ratio | p99 of gets, ms: etcd | tsetcd',
  rows: [...storeRows.filter(([, name]) => name !== 'restart'), ['a join', 'join']],
  cells(results, [label, name]) {
    const round = findByRatio(results['large-store'], `${name} put p99 ms`);
    const cells = (metric) => compare(round, `${name} ${metric} ms`, { format: whole });
    return round && [label, ...['put p99', 'put max', 'get p99'].flatMap(cells).slice(0, -1)];
  },
};

const commands = {
  head: 'command | etcdctl, ms | on Node, ms | ratio | compiled, ms | ratio',
  rows: [
    ['`put`', 'putMs'],
    ['`get`', 'getMs'],
    ['`member list`', 'memberListMs'],
    ['`endpoint health`', 'endpointHealthMs'],
    ['`--help`', 'helpMs'],
  ],
  cells(results, [label, metric]) {
    const round = findByRatio(results['cli-start'], metric);
    if (round?.compiled?.[metric] === undefined) return undefined;
    const [, ...compiled] = compare({ etcd: round.etcd, tsetcd: round.compiled }, metric);
    return [label, ...compare(round, metric), ...compiled];
  },
};

const chores = {
  head: 'chore | etcdctl commands | callers | script, ms | on Node, ms | compiled, ms | ratio, compiled',
  rows: [
    ['`put --if-absent`', 1, 'default'],
    ['`put --if-value`', 1, 'swap'],
    ['`put --add`', '2 per attempt', 'counter'],
    ['`wait --prefix`', 1, 'wait'],
    ['`endpoint health --wait`', 1, 'health'],
    ['`lock --once-per`', '2 to skip, 3 to run', 'once'],
    ['`apply --if-plan`', 1, 'apply'],
  ].flatMap((row) => [1, 4].map((callers) => [...row, callers])),
  cells(results, [label, commandCount, name, callers]) {
    const prefix = `${name} x${callers}`;
    const round = findMedianRound(results.chores?.tsetcd ?? [], (metrics) => metrics[`${prefix} compiled ratio`]);
    if (round === undefined) return undefined;
    const ms = ['etcdctl', 'node', 'compiled'].map((program) => round[`${prefix} ${program} ms`]);
    return [
      ...(callers === 1 ? [label, commandCount] : ['', '']),
      callers,
      ...ms.map((v) => fixed(v, 1)),
      ratio(ms[0], ms[2]),
    ];
  },
};

const scripts = {
  head: 'connection | calls | etcdctl, ms | on Node, ms | times as fast | compiled, ms | times as fast',
  rows: [
    ['plain', ''],
    ['TLS and a password', '-password'],
  ].flatMap((row) => [20, 200, 2000].map((calls) => [...row, calls])),
  cells(results, [label, suffix, calls]) {
    const rounds = results[`scripts-${calls}${suffix}`]?.etcd ?? [];
    const round = findMedianRound(rounds, (metrics) => metrics['node speed']);
    if (round?.['compiled ms'] === undefined) return undefined;
    const builds = ['node', 'compiled'].flatMap((name) => [
      fixed(round[`${name} ms`], 0),
      fixed(round[`${name} speed`], 1),
    ]);
    return [label, fixed(calls, 0), fixed(round['etcdctl ms'], 0), ...builds];
  },
};

const outages = {
  head: 'fault | gap, s: etcd | tsetcd | failed, %: etcd | tsetcd | Go failed, %: etcd | tsetcd | leases lost: etcd | tsetcd',
  rows: [
    ['the leader syncs in 0.7 s', 'slower-leader-disk'],
    ["the leader's disk hangs", 'hung-leader-disk'],
    ["a follower's disk hangs", 'hung-follower-disk'],
    ['all disks sync in 1.1 s', 'all-disks-slow'],
    ['all disks hang for 15 s', 'all-disks-hung'],
    ['partial partition', 'partial-partition'],
    ['the leader receives nothing', 'leader-receives-nothing'],
    ['peer connections black-holed', 'black-holed-connections'],
    ['the leader is frozen', 'frozen-leader'],
    ['rolling restart', 'rolling-restart'],
  ],
  cells(results, [label, fault]) {
    // The machine's speed hardly affects an outage, so each server has its own median round.
    const rounds = ['etcd', 'tsetcd'].map((kind) =>
      (results[`outages-${fault}`]?.[kind] ?? []).filter((metrics) => Number.isFinite(metrics.putGapSeconds)),
    );
    if (rounds.some(({ length }) => length < outageRoundsMin)) return undefined;
    const medians = rounds.map((list) => findMedianRound(list, (metrics) => metrics.putGapSeconds));
    const pair = (read, digits) => {
      const [etcd, tsetcd] = medians.map((metrics) => Number(read(metrics).toFixed(digits)));
      return [fixed(etcd, digits), bold(fixed(tsetcd, digits), tsetcd > etcd)];
    };
    return [
      label,
      ...['putGapSeconds', 'failedPercent', 'goFailedPercent'].flatMap((name) => pair((metrics) => metrics[name], 1)),
      ...pair((metrics) => metrics.leasesLost + metrics.goLeasesLost + metrics.leasesLostOf1500, 0),
    ];
  },
};

const formatLine = (cells) => `| ${cells.join(' | ')} |`.replaceAll(/ {2,}/g, ' ');

/**
 * @param results  for each workload and kind of server, the metrics of each round
 * @returns the Markdown lines of each table that has a measured row, and the labels of its other rows
 */
export function formatTables(results) {
  return [rates, costs, authChanges, ceilings, storeWork, storeLatency, commands, scripts, chores, outages].flatMap(
    (table) => {
      const rows = table.rows.map((row) => table.cells(results, row));
      const missing = table.rows.filter((_, i) => rows[i] === undefined).map(([label]) => label);
      if (missing.length === rows.length) return [];
      const head = table.head.split(' | ');
      return [
        {
          lines: [formatLine(head), `|${'---|'.repeat(head.length)}`, ...rows.filter(Boolean).map(formatLine)],
          missing,
        },
      ];
    },
  );
}
