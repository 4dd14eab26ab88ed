// Tests operators' steps in the wrong order: files are changed under a running member, which is restarted afterwards.
// Where etcd is installed, it runs the same rows, and what it serves afterwards must be served here too.
// @module-tag long
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { connect, rpc } from '../../../src/client/index.ts';
import type { ServerKind } from '../../support/cluster.ts';
import { command, freePorts, MemberProcess, referenceProgram, run, scratch } from '../../support/member.ts';

vi.setConfig({ maxConcurrency: 6, testTimeout: 180_000 });
const isFull = process.env['TSETCD_FULL'] === '1';
const hasEtcd = referenceProgram('etcd') !== undefined;

/** `saved` is in the snapshot and in the cold copy, `late` is written after them, and `after` after the step. */
type Outcome = readonly ('after' | 'late' | 'saved')[] | 'refused';

interface Row {
  /** A shell script. `$DIRS` are the data directory and the separate WAL directory, if there is one. */
  readonly step: string;
  readonly serves: Outcome;
  readonly servesWithWalDir?: Outcome;
  /** Whether the member must take no notice: it accepts writes, creates files, and exports at its shutdown. */
  readonly isHarmless?: boolean;
  /** Whether the directories must stay exactly as the step left them. */
  readonly isUntouched?: boolean;
  /** A file whose content must still be in the data directory after the stop. */
  readonly keeps?: string;
  readonly needsColdCopy?: boolean;
  readonly restartsAsEtcd?: boolean;
}

const all = ['after', 'late', 'saved'] as const;
const moveAside = 'for d in $DIRS; do mv $d $d.old; done';
const rows: Record<string, Row> = {
  'a snapshot is restored in its place': {
    step: `${moveAside}; restore data wal`,
    serves: ['saved'],
    isUntouched: true,
  },
  'only `member` and the WAL are swapped': {
    step: 'restore new new-wal; rm -r data/member; mv new/member data; if [ -d wal ]; then rm -r wal; mv new-wal wal; fi',
    serves: ['saved'],
    isUntouched: true,
  },
  "etcd's directory is moved in": {
    step: `${moveAside}; UTIL=$ETCDUTL restore data wal`,
    serves: ['saved'],
    isUntouched: true,
    restartsAsEtcd: true,
  },
  'a cold copy is unpacked over its files': {
    step: 'tar xf cold.tar',
    serves: ['saved'],
    isUntouched: true,
    needsColdCopy: true,
  },
  'a link to a cold copy takes its place': {
    step: `${moveAside}; mkdir copy; tar xf cold.tar -C copy; for d in $DIRS; do ln -s copy/$d $d; done`,
    serves: ['saved'],
    isUntouched: true,
    needsColdCopy: true,
  },
  'its data directory is deleted': { step: 'rm -r data', serves: [], servesWithWalDir: ['late', 'saved'] },
  'its WAL files are deleted': { step: 'rm $WAL/*.wal', serves: 'refused' },
  'its segments are deleted': { step: 'rm -f data/member/snap/db.store/*.seg', serves: ['late', 'saved'] },
  'a snapshot is moved to `db`': {
    step: 'cp saved.db moved.db; mv moved.db data/member/snap/db',
    serves: ['late', 'saved'],
    keeps: 'saved.db',
  },
  'its lock is deleted, and offline tools are tried': {
    step: `rm -f data/member/lock
      [ $KIND = etcd ] || for tool in 'snapshot status data/member/snap/db' 'defrag --data-dir data' 'migrate --data-dir data --target-version 3.6'; do
        if $UTIL $tool --timeout 200ms 2>said; then exit 1; fi
        grep 'failed to lock' said
      done`,
    serves: all,
    isHarmless: true,
  },
  'its index and `db` are deleted': {
    step: 'rm -f data/member/snap/db data/member/snap/db.store/index*',
    serves: all,
    isHarmless: true,
  },
  'it is moved, and a link takes its place': {
    step: `${moveAside}; for d in $DIRS; do ln -s $d.old $d; done`,
    serves: all,
    isHarmless: true,
  },
  'the parent of its relative path is renamed': { step: 'mv ../home ../moved', serves: all, isHarmless: true },
};

interface Variant {
  readonly signal: 'SIGTERM' | 'SIGKILL';
  readonly hasWalDir: boolean;
}
const variants: readonly Variant[] = [false, true].flatMap((hasWalDir) =>
  (['SIGTERM', 'SIGKILL'] as const).map((signal) => ({ signal, hasWalDir })),
);

const hashFile = (path: string): string => createHash('sha256').update(readFileSync(path)).digest('hex');

/** The hashes of all files, by path. */
function hashTree(dir: string): Record<string, string> {
  if (!existsSync(dir)) return {};
  const files = readdirSync(dir, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  return Object.fromEntries(files.map((f) => join(f.parentPath, f.name)).map((path) => [path, hashFile(path)]));
}

/** One member, whose paths are relative to its working directory. */
async function createSite(kind: ServerKind, hasWalDir: boolean) {
  const temp = scratch();
  mkdirSync(join(temp.dir, 'home'));
  const home = (): string => join(temp.dir, existsSync(join(temp.dir, 'moved')) ? 'moved' : 'home');
  const [clientPort = 0, peerPort = 0] = await freePorts(2);
  const peer = `http://127.0.0.1:${peerPort}`;
  const etcdutl = referenceProgram('etcdutl') ?? '';
  const members: MemberProcess[] = [];
  const client = connect({ endpoints: [`127.0.0.1:${clientPort}`] });
  return {
    client,
    home,
    async start(as = kind): Promise<MemberProcess> {
      const server = as === 'etcd' ? [referenceProgram('etcd') ?? ''] : [...command, 'server'];
      const member = new MemberProcess({
        command: ['sh', '-c', 'cd "$0" && exec "$@"', home(), ...server],
        dataDir: 'data',
        logFile: join(temp.dir, `${members.length}.log`),
        clientPort,
        peerPort,
        args: ['--heartbeat-interval=20', '--election-timeout=200', ...(hasWalDir ? ['--wal-dir=wal'] : [])],
      });
      members.push(member);
      return member.start();
    },
    async shell(script: string): Promise<void> {
      const restore = `restore() { $UTIL snapshot restore saved.db --data-dir $1 ${hasWalDir ? '--wal-dir $2' : ''} --initial-cluster default=${peer} --initial-advertise-peer-urls ${peer}; }`;
      const env = {
        KIND: kind,
        DIRS: hasWalDir ? 'data wal' : 'data',
        WAL: hasWalDir ? 'wal' : 'data/member/wal',
        TSETCD: `${command.join(' ')} --endpoints=127.0.0.1:${clientPort}`,
        UTIL: kind === 'etcd' ? etcdutl : `${command.join(' ')} util`,
        ETCDUTL: etcdutl,
      };
      expect(await run('bash', ['-ec', `${restore}\n${script}`], { cwd: home(), env })).toMatchObject({ code: 0 });
    },
    async [Symbol.asyncDispose]() {
      await client.close();
      for (const member of members) await member.stop('SIGKILL');
      temp.remove();
    },
  };
}

async function runRow(kind: ServerKind, row: Row, { signal, hasWalDir }: Variant): Promise<Outcome> {
  await using site = await createSite(kind, hasWalDir);
  const { client } = site;
  const isOurs = kind === 'tsetcd';
  const hashDirs = () => ({ ...hashTree(join(site.home(), 'data')), ...hashTree(join(site.home(), 'wal')) });
  let member = await site.start();
  await client.put('saved', 'x');
  if (/restore|saved\.db/.test(row.step)) await site.shell('$TSETCD snapshot save saved.db');
  if (row.needsColdCopy === true) {
    await member.stop();
    await site.shell('tar cSf cold.tar $DIRS');
    member = await site.start();
  }
  // Reconnects, since a write is not repeated.
  await client.get('saved');
  await client.put('late', 'x');

  await site.shell(row.step);
  const left = isOurs && row.isUntouched === true ? hashDirs() : undefined;
  if (row.isHarmless === true) {
    await client.put('after', 'x');
    if (isOurs) await client.call(rpc.Maintenance.defragment, {});
  }
  const exit = await member.stop(signal);

  if (isOurs) expect(exit).toMatchObject({ signal });
  if (isOurs && signal === 'SIGTERM') expect(member.log).toContain('closed etcd server');
  if (left !== undefined) expect(hashDirs()).toEqual(left);
  if (isOurs && row.keeps !== undefined)
    expect(Object.values(hashDirs())).toContain(hashFile(join(site.home(), row.keeps)));
  if (isOurs && row.isHarmless === true) {
    expect(member.log).not.toMatch(/ESTALE|dataDirLeftAlone|databaseSetAside/);
    expect(member.log.includes('wrote the store as a bbolt file')).toBe(signal === 'SIGTERM');
  }
  try {
    await site.start(row.restartsAsEtcd === true ? 'etcd' : kind);
  } catch (error) {
    if (isOurs) expect(String(error)).toContain('the member ended at start (20)');
    return 'refused';
  }
  const values = await Promise.all(all.map((key) => client.getText(key)));
  return all.filter((_key, i) => values[i] !== undefined);
}

// The short form runs each row with SIGTERM, which is what writes files, and with one other variant.
const cases = Object.entries(rows).flatMap(([what, row], n) =>
  variants
    .filter((_variant, i) => (isFull || i === 0 || i === 1 + (n % 3)) && (hasEtcd || row.restartsAsEtcd !== true))
    .map((variant) => ({
      title: `${what}, ${variant.signal}${variant.hasWalDir ? ', --wal-dir' : ''}`,
      row,
      variant,
      isJudged: hasEtcd && (isFull || variant === variants[0]),
    })),
);

it.concurrent.for(cases.map((one) => [one.title, one] as const))(
  'a member serves the right data after %s',
  async ([, { row, variant, isJudged }]) => {
    const served = await runRow('tsetcd', row, variant);
    expect(served).toEqual((variant.hasWalDir ? row.servesWithWalDir : undefined) ?? row.serves);
    // A start without a WAL stays refused, although etcd bootstraps a new cluster there.
    if (!isJudged || row.serves === 'refused') return;
    const judged = await runRow('etcd', row, variant);
    if (judged !== 'refused') expect(served).toEqual(judged);
  },
);
