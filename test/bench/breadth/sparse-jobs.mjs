// The sparse jobs of `breadth`: each selects 1 % of a large store, and is compared with its selection of one key.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { library } from '../loads.mjs';
import { carryOut, download, mirror, throughProxy } from './steps.mjs';

/** Each group has one wanted key and 99 times as many other bytes, next to it both in key order and in time. */
const [wantedBytes, otherBytes, othersPerGroup] = [1000, 9900, 10];
export const groupBytes = wantedBytes + otherBytes * othersPerGroup;
const groupName = (i) => String(i).padStart(6, '0');

/**
 * `app/N/wanted` lies among the others. `few/N` has the same value, and is written among them, but sorts apart. The
 * revisions in `before` precede a change of all wanted keys, and of the first.
 */
export async function fillSparseStore(client, via, groups) {
  const { op } = library();
  const [wanted, other] = ['needle'.padEnd(wantedBytes, '.'), Buffer.alloc(otherBytes, 'x')];
  const commit = async (ops) =>
    (
      await client
        .txn()
        .then(...ops)
        .commit()
    ).header.revision;
  const each = (count, make) => Array.from({ length: count }, (_, i) => make(i));
  // A scan cannot tell the size of the store from its first keys.
  for (const part of ['a', 'b']) await commit(each(100, (i) => op.put(`0/${part}${i}`, '')));
  await client.put('one/0', 'pin');
  const before = {};
  for (let i = 0; i < groups; i++)
    before.all = await commit([
      op.put(`app/${groupName(i)}/wanted`, wanted),
      op.put(`few/${groupName(i)}`, wanted),
      op.put('counter', wanted),
      ...each(othersPerGroup, (n) => op.put(`app/${groupName(i)}/other${n}`, other)),
    ]);
  for (let i = 0; i < groups; i += 100)
    before.one = await commit(
      each(Math.min(100, groups - i), (n) => op.put(`app/${groupName(i + n)}/wanted`, `${wanted}!`)),
    );
  await client.put(`app/${groupName(0)}/wanted`, 'pin');
  const files = { all: groups, one: 1 };
  for (const [name, count] of Object.entries(files))
    writeFileSync(
      join(via.dir, `${name}.jsonl`),
      each(count, (i) => `{"key":"app/${groupName(i)}/wanted","value":"new"}\n`).join(''),
    );
  await via.command('backup run --to backups');
  return { groups, before };
}

/** What a job selects: `all` wanted keys, or `one` from the same source. */
function select({ groups, before }, amount) {
  const [prefix, text, key, keys] =
    amount === 'all' ? ['few/', 'needle', 'counter', groups] : ['one/', 'pin', 'one/0', 1];
  const range = { start: prefix, end: prefix.replace('/', '0') };
  return { amount, prefix, text, key, keys, range, revision: before[amount], filled: before.all };
}

const app = { start: 'app/', end: 'app0' };
const lines = {
  'get --prefix': ({ prefix }) => `get ${prefix} --prefix`,
  'get --min-mod-rev': ({ revision }) => `get app/ --prefix --min-mod-rev ${revision + 1}`,
  export: ({ prefix }) => `export ${prefix}`,
  'find --value': ({ text }) => `find app/ --value ${text}`,
  'find --value, small keys first': ({ text }) => `find --value ${text}`,
  du: ({ prefix }) => `du ${prefix}`,
  diff: ({ revision }) => `diff app/ --rev ${revision}`,
  'diff -w csv': ({ revision }) => `diff app/ --rev ${revision} -w csv`,
  history: ({ key }) => `history ${key}`,
  'history --prefix': ({ prefix }) => `history ${prefix} --prefix`,
  'history --prefix --limit': ({ keys }) => `history app/ --prefix --limit ${keys}`,
  rollback: ({ revision }) => `rollback app/ --to ${revision} --dry-run`,
  copy: ({ prefix }) => `copy ${prefix} copied/ --dry-run`,
  apply: ({ amount }) => `apply -f ${amount}.jsonl --dry-run`,
  import: ({ amount }) => `import ${amount}.jsonl --overwrite --dry-run`,
  'backup show': ({ prefix }) => `backup show ${prefix} --from backups`,
  'history --from': ({ key }) => `history ${key} --from backups`,
  'history --prefix --from': ({ prefix }) => `history ${prefix} --prefix --from backups`,
  'rollback --from': ({ prefix, filled }) => `rollback ${prefix} --from backups --to ${filled} --dry-run`,
};

const jobs = {
  ...Object.fromEntries(
    Object.entries(lines).map(([name, line]) => [
      name,
      (via, s) => via.command(line(s), { status: Number(name.startsWith('diff')) }),
    ]),
  ),
  'watch --rev': (via, { prefix, keys }) => via.command(`watch ${prefix} --prefix --rev 1`, { lines: 3 * keys }),
  'make-mirror --sync': (via, { prefix, keys }, { standby }) =>
    mirror(via, standby, 'make-mirror --sync', prefix.slice(0, -1), keys),
  'get through grpc-proxy': (via, { prefix }) => throughProxy(via, 'grpc-proxy start', `get ${prefix} --prefix`),
  ...Object.fromEntries(
    ['list', 'view', 'watch', 'pages'].map((name) => [
      `library: ${name}`,
      (via, { keys }) => via.library(`sparse ${name}`, keys),
    ]),
  ),
  'JSON: range': (via, { revision }) =>
    via.http('v3/kv/range', { key: btoa(app.start), range_end: btoa(app.end), min_mod_revision: revision + 1 }),
  'console: search': (via, { text }) => via.console('search', { ranges: [app], text, kind: 'contains', values: true }),
  'console: history': (via, { key }) => via.console('history', { key }),
  'console: export': (via, { range }) => download(via, { what: 'export', ranges: [range] }),
  // It runs last, since it changes the wanted keys.
  'console: rollback': (via, { revision }) => carryOut(via, { what: 'rollback', prefix: 'app/', to: revision }),
};

export const sparseJobs = Object.fromEntries(
  Object.entries(jobs).flatMap(([name, job]) =>
    ['one', 'all'].map((amount) => [`${name} (${amount})`, (via, store) => job(via, select(store, amount), store)]),
  ),
);
