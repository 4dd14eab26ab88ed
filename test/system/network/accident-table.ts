/** The network accidents. Each row runs on a new cluster of three members, and notes what survived. */
import { execFileSync } from 'node:child_process';
import { appendFileSync } from 'node:fs';
import { sleep, until } from '../../support/wait.mjs';
import type { Machine, TestNetwork } from './test-network.ts';

/** How long a member may take to recover, ms. */
const recoveryMs = 30_000;
/** Members dial a peer ten times per second, so many attempts fail in this time, ms. */
const diallingMs = 700;
/** Longer than members cache a name's addresses, ms. */
const cacheExpiryMs = 6000;

/** One run of a row. */
export class Trial {
  readonly network: TestNetwork;
  /** What the members managed. etcd is the judge of these. */
  readonly survived: Record<string, boolean> = {};
  /** What tsetcd's tools must always manage. */
  readonly required: Record<string, boolean> = {};
  /** The members that exited by themselves. */
  readonly exited = new Set<string>();
  readonly #checksTools: boolean;

  constructor(network: TestNetwork, checksTools: boolean) {
    this.network = network;
    this.#checksTools = checksTools;
  }

  noteExits(): void {
    for (const m of this.network.machines) if (m.isStarted && !m.alive) this.exited.add(m.name);
  }

  /** Waits for a condition, unless a member exits first. */
  async holds(condition: () => Promise<boolean> | boolean): Promise<boolean> {
    const probe = async () => (this.noteExits(), this.exited.size > 0 ? 'no' : (await condition()) && 'yes');
    return (await until('recovery', probe, recoveryMs, 100).catch(() => 'no')) === 'yes';
  }

  async note(what: string, condition: () => Promise<boolean> | boolean): Promise<void> {
    this.survived[what] = await this.holds(condition);
  }

  noteWrites(when: string, machines = this.network.machines): Promise<void> {
    return this.note(
      `writes ${when}`,
      async () => !(await Promise.all(machines.map((m) => m.acceptsWrites()))).includes(false),
    );
  }

  async startCluster(): Promise<void> {
    for (const m of this.network.machines) m.start();
    await this.noteWrites('at the start');
  }

  /** Changes the member list through the first member. Undefined if that is refused. */
  async changeMembers(change: string, request: object) {
    let response;
    // Status 3 is InvalidArgument. Other errors may come from an election.
    await this.holds(async () => {
      response = await this.network.machines[0].call(`cluster/member/${change}`, request, recoveryMs);
      return response?.header !== undefined || response?.code === 3;
    });
    return response?.header && response;
  }

  async noteRemoval(what: string, id: string): Promise<void> {
    const [first] = this.network.machines;
    await this.note(`removal of ${what}`, async () => {
      await first.call('cluster/member/remove', { ID: id });
      return (await first.call('cluster/member/list'))?.members?.every((m) => m.ID !== id) === true;
    });
  }

  /** Notes whether `doctor`, `clusterHealth` and the console report a problem of this member, and name `url` if given. */
  async noteReports(what: string, id: string, url?: string): Promise<void> {
    if (!this.#checksTools) return;
    const { network } = this;
    const member = BigInt(id).toString(16);
    const isAbout = (finding): boolean =>
      finding.member === member && (url === undefined || (finding.kind ?? finding.id) === 'invalid-url');
    const tools = {
      doctor: async () => {
        const { output } = await network.run(network.commandLine(['doctor', '-w', 'json']));
        return output.startsWith('{') && JSON.parse(output.split('\n')[0]).findings.some(isAbout);
      },
      clusterHealth: async () => {
        const found = (await network.checkHealth()).find((m) => m.id === id);
        return url === undefined ? Boolean(found?.why) : found?.invalidUrls?.some((each) => each.url === url) === true;
      },
      'the console': async () => (await network.readConsoleFindings()).some(isAbout),
    };
    await Promise.all(
      Object.entries(tools).map(async ([tool, reports]) => {
        this.required[`${tool} names ${what}`] = await this.holds(reports);
      }),
    );
  }
}

/** Mistyped hosts and ports that etcd accepts, although nobody can dial them. */
const undialable = ['10.77.0.444:2380', '10.77.0.14:238000', '10.77..14:2380', '10.77.0.08:2380', 'etcd–4.test:2380'];
/** Further slips. Some are refused, and others could be dialled. */
const slips = [
  ...['[fe80::4%25eth9]:2380', '[fe80::4%eth0]:2380', '${HOST}:2380', '$HOST:2380', ' 10.77.0.14:2380'],
  ...['[10.77.0.14]:2380', '10.77.0.14:2380/', '10.77.0.14', '10.77.0.14:', '10.77.0.14:0', ':2381', 'fd77::4:2380'],
  ...['m4..test:2380', `${'m'.repeat(300)}:2380`, '10.99.0.4:2380', '10.77.0.14:2380\r'],
];

const addLearners = (hosts: readonly string[]) => async (t: Trial) => {
  await t.startCluster();
  for (const host of hosts) {
    const url = host.includes('//') ? host : `${t.network.scheme}://${host}`;
    const what = JSON.stringify(url.slice(0, 40));
    const id = (await t.changeMembers('add', { peerURLs: [url], isLearner: true }))?.member.ID;
    t.survived[`the ${id === undefined ? 'refusal' : 'addition'} of ${what}`] = true;
    if (id === undefined) continue;
    await sleep(diallingMs);
    await t.noteWrites(`with ${what}`);
    await t.noteReports(what, id, undialable.includes(host) ? url : undefined);
    await t.noteRemoval(what, id);
  }
};

/** Gives the third member a wrong URL. It can still dial the others, also after everybody has restarted. */
const updateUrls = (hosts: readonly string[]) => async (t: Trial) => {
  await t.startCluster();
  const { machines, scheme } = t.network;
  const id = await machines[2].fetchId();
  for (const url of hosts.map((host) => `${scheme}://${host}`)) {
    const what = JSON.stringify(url);
    await t.changeMembers('update', { ID: id, peerURLs: [url] });
    await t.noteWrites(`with ${what}`);
    for (const m of machines) await m.restart();
    await t.noteWrites(`after a restart with ${what}`);
    if (undialable.some((host) => url.endsWith(host))) await t.noteReports(what, id, url);
  }
  await t.changeMembers('update', { ID: id, peerURLs: [machines[2].peerUrl] });
  await t.note('the corrected URL', () => machines[0].reaches(id));
};

/** Loses the third machine, and the others' route to it. */
async function loseRoute(t: Trial): Promise<void> {
  await t.startCluster();
  const [first, second, lost] = t.network.machines;
  const id = await lost.fetchId();
  await lost.kill();
  for (const m of [first, second]) m.ip(`route add throw ${lost.address}`);
  await sleep(diallingMs);
  await t.noteWrites('without the route', [first, second]);
  await first.restart();
  await t.noteWrites('after a restart', [first, second]);
  await t.noteReports('the lost member', id);
  await t.noteRemoval('the lost member', id);
}

/** Moves the third member to a new peer URL, at which the others must reach it. */
const moveTo = (host: string) => async (t: Trial) => {
  const [first, , moved] = t.network.machines;
  for (const [i, m] of t.network.machines.entries()) m.ip(`address add fd77::${i + 1}/64 dev eth0 nodad`);
  t.network.setAddress('six.etcd', 'fd77::3');
  t.network.setAddress('three.etcd', moved.address);
  await t.startCluster();
  const id = await moved.fetchId();
  await t.changeMembers('update', { ID: id, peerURLs: [`${t.network.scheme}://${host}:2380`] });
  await t.noteWrites('after the update');
  await first.restart();
  await t.noteWrites('after a restart');
  await t.note('the connection to the new URL', () => first.reaches(id));
};

const failFirstNameServer = (failure: 'SERVFAIL' | 'REFUSED' | 'silent') => async (t: Trial) => {
  const [server] = t.network.nameServers;
  if (failure === 'silent') server.silentFor = Infinity;
  else server.failure = failure;
  await t.startCluster();
  const records = t.network.machines.map(({ name }) => ({ target: `${name}.test`, port: 2379 }));
  const service = t.network.scheme === 'https' ? '_etcd-client-ssl' : '_etcd-client';
  for (const each of t.network.nameServers) each.records.set(`${service}._tcp.test`, records);
  // The system's resolver waits 5 s for a silent server.
  const words = ['--discovery-srv=test', '--dial-timeout=30s', '--command-timeout=30s', 'put', 'k', 'v'];
  const line = t.network.commandLine(words).filter((word) => !word.startsWith('--endpoints'));
  t.required['a command with --discovery-srv'] = (await t.network.run(line)).isOk;
};

export const accidents: Record<string, (t: Trial) => Promise<void>> = {
  'a learner with a mistyped address or port': addLearners(undialable.slice(0, 2)),
  'learners with other mistyped URLs': addLearners([
    ...undialable.slice(2),
    ...slips,
    'unix://',
    'HTTP://m4.test:2380',
  ]),
  'an update to a name with an en dash': updateUrls(undialable.slice(-1)),
  'updates to other mistyped URLs': updateUrls([...undialable.slice(0, 2), '[fe80::3%25eth9]:2380']),
  'an update with the line end of a Windows file': updateUrls(['m3.test:2380\r']),

  async "mistyped client URLs in a member's own flags"(t) {
    await t.startCluster();
    const { machines, scheme } = t.network;
    const id = await machines[2].fetchId();
    for (const url of [`${scheme}://10.77.0.13:237900`, `${scheme}://10.77.0.333:2379`, 'unix://']) {
      await machines[2].restart(`--advertise-client-urls=${url}`);
      await t.noteWrites(`with ${url}`);
      await t.noteReports(url, id, url);
      const { output } = await t.network.run(t.network.commandLine(['endpoint', 'status', '--cluster']));
      t.required[`endpoint status reports the others beside ${url}`] = output.includes(`${machines[1].url}, `);
    }
  },

  async "a mistyped peer URL in a member's own flags"(t) {
    const { machines, scheme } = t.network;
    machines[2].peerUrl = `${scheme}://10.77.0.333:2380`;
    await t.startCluster();
    await t.noteReports('the member', await machines[2].fetchId(), machines[2].peerUrl);
  },

  'a lost route': loseRoute,

  async 'a lost route to a name in the hosts file'(t) {
    for (const { name, address } of t.network.machines) appendFileSync('hosts', `${address} ${name}.test\n`);
    await loseRoute(t);
  },

  async 'an interface that goes down'(t) {
    await t.startCluster();
    const [first, second, cut] = t.network.machines;
    const id = await cut.fetchId();
    cut.ip('link set eth0 down');
    // The member dials again when its connections have timed out.
    await sleep(2 * cacheExpiryMs);
    await t.noteWrites('on the others', [first, second]);
    await t.noteReports('the member', id);
    cut.ip('link set eth0 up');
    await t.noteWrites('when it is up again');
  },

  async 'a name with only IPv6, and no route for that'(t) {
    t.network.setAddress('six.etcd', 'fd77::4');
    await addLearners(['six.etcd:2380'])(t);
  },

  'a name with only IPv6': moveTo('six.etcd'),
  'a link-local address with a zone': moveTo('[fe80::3%25eth0]'),
  'a name with a final dot, under a wildcard': moveTo('three.etcd.'),

  async 'a moved address'(t) {
    for (const server of t.network.nameServers) server.ttlSeconds = 600;
    await t.startCluster();
    const [first, , moved] = t.network.machines;
    const id = await moved.fetchId();
    await moved.kill();
    await t.note('the loss of the connection', async () => !(await first.reaches(id)));
    moved.ip(`address del ${moved.address}/24 dev eth0`);
    moved.address = '10.77.0.14';
    moved.ip(`address add ${moved.address}/24 dev eth0`);
    t.network.setAddress('m3.test', moved.address);
    moved.start();
    await t.noteWrites('after the move');
    await t.note('the connection to the new address', () => first.reaches(id));
  },

  'a first name server that answers SERVFAIL': failFirstNameServer('SERVFAIL'),
  'a first name server that answers REFUSED': failFirstNameServer('REFUSED'),
  'a first name server that is silent': failFirstNameServer('silent'),

  async 'silent name servers'(t) {
    await t.startCluster();
    const { network } = t;
    const [first, second, restarted] = network.machines;
    const names = network.machines.map(({ name }) => `${network.scheme}://${name}.test:2379`).join();
    const gateway = ['gateway', 'start', `--endpoints=${names}`, '--listen-addr=127.0.0.1:2378'];
    network.spawn([...network.programs.tool, ...gateway]);
    const watched = network.spawn(network.commandLine(['watch', 'w'], names));
    const reachesWatch = async (value: string, through: Machine) => (
      await through.call('kv/put', { key: 'dw==', value: btoa(value) }),
      watched.includes(value)
    );
    const version = () => network.fetch(`${network.scheme}://localhost:2378/version`, undefined, {}, 5000);
    await t.holds(async () => (await reachesWatch('before', first)) && (await version()) !== undefined);
    for (const server of network.nameServers) server.silentFor = Infinity;
    await sleep(cacheExpiryMs);
    await t.noteWrites('on open connections');
    await restarted.restart();
    await t.noteWrites('on the members that did not restart', [first, second]);
    t.required['a watch continues'] = await t.holds(() => reachesWatch('after', first));
    for (const server of network.nameServers) server.silentFor = 0;
    await t.noteWrites('when they answer again');
    t.required['the gateway serves new clients again'] = await t.holds(async () => (await version()) !== undefined);
  },

  async 'exhausted descriptors while a peer is down'(t) {
    await t.startCluster();
    const [exhausted, second, down] = t.network.machines;
    const limit = (soft: number) => execFileSync('prlimit', [`--pid=${exhausted.pid}`, `--nofile=${soft}:`]);
    await down.kill();
    limit(3);
    await sleep(cacheExpiryMs);
    await t.noteWrites('through the other member', [second]);
    if (exhausted.alive) limit(1024);
    down.start();
    await t.noteWrites('afterwards');
  },

  async 'localhost on a machine without IPv4 addresses'(t) {
    const { network } = t;
    const [only] = network.machines;
    only.ip(`address del ${only.address}/24 dev eth0`);
    only.ip('address add fd77::1/64 dev eth0 nodad');
    const url = `${network.scheme}://localhost:2379`;
    only.start(`--listen-client-urls=${url}`, `--initial-cluster=m1=${only.peerUrl}`);
    const run = (...words: string[]) => network.run(['ip', 'netns', 'exec', 'm1', ...network.commandLine(words, url)]);
    t.required['a put'] = await t.holds(async () => (await run('put', 'k', 'v')).isOk);
    t.required['doctor reads the metrics'] = !/no metrics|refused/.test((await run('doctor')).output);
  },
};
