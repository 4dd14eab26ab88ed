// The jobs of `breadth`, and their data. They run in this order on one member; a job may use an earlier one's result.
// Commands whose work does not depend on the data, such as `cert`, `context` and `member`, are left out.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { library } from '../loads.mjs';
import { carryOut, download, mirror, throughProxy } from './steps.mjs';

const opsPerTxn = 100;
const times = (n, make) => Array.from({ length: Math.ceil(n) }, (_, i) => make(i));
const hex = (i) => (Math.imul(i + 1, 0x9e3779b1) >>> 0).toString(16);
const orderKey = (i) => `shop/region-${i % 17}/${hex(i)}`;
const order = (i) =>
  JSON.stringify({ order: hex(i), total: i * 1.25, items: times(1 + (i % 6), (j) => `sku-${hex(i + j)}`) });

/** A deployment under two prefixes. It fits into one revision at both sizes. */
const release = (keys, n) =>
  JSON.stringify(
    Object.fromEntries(times(keys, (i) => [`${i % 3 === 0 ? 'routes' : 'flags'}/${hex(i)}`, order(i + n)])),
  );

/** Writes `size` orders, and other data in proportion. */
export async function fillStore(client, dir, size) {
  const { op, rpc } = library();
  async function write(ops) {
    for (let i = 0; i < ops.length; i += opsPerTxn)
      await client.call(rpc.KV.txn, { success: ops.slice(i, i + opsPerTxn) });
  }
  await write(times(size, (i) => op.put(orderKey(i), order(i))));
  const { revision } = (await client.status()).header;
  await write(times(size / 3, (i) => op.put(orderKey(3 * i), order(i))));
  await write(times(size / 10, (i) => op.put(`env/SETTING_${i}`, hex(i))));
  await write(times(size, (i) => op.put(`backlog/${1_790_000_000_000_000_000n + BigInt(i)}`, hex(i))));
  const { ID: sharedLease } = await client.grantLease(3600);
  await write(times(size / 3, (i) => op.put(`sessions/${hex(i)}`, '', { lease: sharedLease })));
  await client.put('document', `[${times(size / 10, order).join(',')}]`);
  await client.call(rpc.Auth.roleAdd, { name: 'auditor' });
  for (let i = 0; i < size / 10; i += opsPerTxn)
    await Promise.all(
      times(Math.min(opsPerTxn, size / 10 - i), async (j) => {
        const { ID: lease } = await client.grantLease(3600);
        await client.put(`locks/job-${(i + j) % 50}/${lease.toString(16)}`, '', { lease });
        await client.put('counter', order(i + j));
      }),
    );
  for (let i = 0; i < size / 100; i++) {
    await client.call(rpc.Auth.roleAdd, { name: `team-${i}` });
    await client.call(rpc.Auth.roleGrantPermission, { name: `team-${i}`, perm: { key: Buffer.from(orderKey(i)) } });
    await client.call(rpc.Auth.roleGrantPermission, { name: 'auditor', perm: { key: Buffer.from(orderKey(i)) } });
    await client.call(rpc.Auth.userAdd, { name: `user-${i}`, options: { noPassword: true } });
    await client.call(rpc.Auth.userGrantRole, { user: `user-${i}`, role: `team-${i}` });
  }
  const files = {
    'orders.csv': `key,value\n${times(size, (i) => `${hex(i)},${i}\n`).join('')}`,
    'app.env': times(size, (i) => `NAME_${i}=${hex(i)}\n`).join(''),
    'app.properties': times(size, (i) => `pool${i % 90}.item${i}=${hex(i)}\n`).join(''),
    'nested.yaml': times(size / 4, (i) => `app${i}:\n  limits: {cpu: 2}\n  zones: [x, y]\n`).join(''),
    'nested.json': JSON.stringify(
      Object.fromEntries(times(size / 4, (i) => [`app${i}`, { cpu: 2, zones: ['x', 'y'] }])),
    ),
    'release-1.json': release(size / 16, 1),
    'release-2.json': release(size / 16, 2),
    'list.tmpl': '{{range .}}{{.}}\n{{end}}',
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, name), text);
  mkdirSync(join(dir, 'layers'));
  for (let i = 0; i < size / 50; i++)
    writeFileSync(join(dir, `layers/${String(i).padStart(5, '0')}.yaml`), `log: {level: l${i}}\napp${i}: {on: yes}\n`);
  return { size, revision, lease: sharedLease.toString(16), csv: files['orders.csv'] };
}

const commandLines = [
  'get shop/ --prefix',
  ...[
    'json',
    'yaml',
    'grid',
    'csv',
    'fields',
    'jsonpath={.kvs[*].key}',
    'go-template={{range.kvs}}{{.key}}{{end}}',
  ].map((format) => `get shop/ --prefix -w ${format}`),
  'get shop/ --prefix --decode json',
  'get shop/ --prefix --sort-by modify',
  'get document --decode yaml',
  'edit document --decode json',
  'find shop/ --value sku-a',
  'du shop/',
  'tree shop/',
  'history counter',
  'history counter -w grid',
  'history shop/ --prefix',
  'locks locks/',
  'lock locks/other -- true',
  'lease list -w grid',
  'locks locks/ -w table',
  'role get auditor',
  'role list',
  'user list -w grid',
  'export shop/ --output shop.jsonl',
  'export shop/ --format yaml --output shop.yaml',
  'export locks/ --output locks.jsonl',
  'import shop.jsonl --to imported/',
  'import shop.yaml --to other/ --dry-run',
  'import orders.csv --to csv/',
  'import nested.json --flatten --to json/ --dry-run',
  'import app.env --to dotenv/ --dry-run',
  'import app.properties --to java/ --dry-run',
  'apply -f nested.yaml --flatten --to nested/ --prune nested/ --yes',
  'apply -f layers --flatten --layer --to layered/',
  'apply -f layers --format raw --to raw/',
  'diff shop/ imported/',
  'copy shop/ copied/',
  'rename copied/ renamed/ --yes',
  'del renamed/ --prefix',
  'render shop/ --template-file list.tmpl --to list.txt',
  'exec env/ -- true',
  'endpoint hashkv',
  'endpoint status -w table',
  'doctor --deep --fail-on critical',
  'top --once --interval 500ms',
  'snapshot save store.db',
  'util snapshot status store.db',
  'util hashkv store.db',
  'util snapshot restore store.db --data-dir restored',
  'util defrag --data-dir restored',
  'util migrate-to-etcd --data-dir restored --to for-etcd',
  'util migrate-from-etcd --data-dir for-etcd --to from-etcd',
  'backup run --to backups',
  'backup verify --from backups',
  'backup list --from backups',
  'backup show shop/ --from backups',
  'backup fetch fetched.db --from backups',
  'history counter --from backups',
  'backup restore --from backups --data-dir recovered',
];
const libraryJobs = [
  'put',
  'get',
  'updateJson',
  'listJson',
  'pages',
  'view',
  'watch',
  'Syncer',
  'Queue',
  'PriorityQueue',
  'Topic',
  'Mutex',
  'Semaphore',
  'DoubleBarrier',
  'Election',
  'services',
  'txn',
  'stm',
  'leases',
  'RWMutex',
  'Barrier',
  'withLock',
  'runAsLeader',
  'withNamespace',
  'withOrdering',
  'withLeasing',
];

const shop = { start: 'shop/', end: 'shop0' };
const shopInJson = { key: btoa(shop.start), range_end: btoa(shop.end) };
async function repeat(n, work) {
  for (let i = 0; i < n; i++) await work(i);
}
const putLines = (n, prefix) => times(n, (i) => `put ${prefix}/${i} ${hex(i)}\n`).join('');

const owned = '--prune routes/ --prune flags/ --except flags/manual/';
const findRevision = async (client) => (await client.status()).header.revision;

/** The cycle of a deployment. */
const releaseJobs = {
  'release: apply': (via) => via.command(`apply -f release-1.json ${owned} --yes`),
  'release: diff -f': (via) => via.command(`diff -f release-2.json ${owned}`, { status: 1 }),
  'release: --show-values': (via) => via.command(`apply -f release-2.json ${owned} --dry-run --show-values`),
  'release: apply --atomic': (via) => via.command(`apply -f release-2.json ${owned} --atomic --yes`),
  'release: rollback --revert': async (via, { client }) =>
    via.command(`rollback routes/ flags/ --revert ${await findRevision(client)} --yes`),
  'release: watch --times': (via, { size }) =>
    via.command('watch flags/ --prefix --rev 1 --times -w jsonl', { lines: size / 16 }),
  async 'release: copy in batches, rollback --revert'(via, { client }) {
    const first = (await findRevision(client)) + 1;
    await via.command('copy shop/ reverted/');
    await via.command(`rollback reverted/ --revert ${first}-${await findRevision(client)} --yes`);
  },
  async 'release: rename and undo in the console'(via) {
    const batch = { what: 'move', from: 'routes/', to: 'old-routes/', one: false };
    const { revision } = JSON.parse(await via.console('plan', batch));
    for (const back of [false, true]) await via.console('carryOut', { batch, revision, back });
  },
  'release: shell --bash': (via, { size }) =>
    via.bash(
      `eval "$("$@" shell --bash kv || echo exit 1)"; for i in {1..${size / 100}}; do kv put bash/$i x || exit; done; kv get shop/ --prefix`,
    ),
};

export const jobs = {
  ...Object.fromEntries(commandLines.map((line) => [line, (via) => via.command(line)])),
  'put < VALUE': (via, { size }) => via.command('put large', { input: 'v'.repeat(20 * size) }),
  txn: (via, { size }) => via.command('txn', { input: `\n${putLines(size / 500, 'txn')}\n\n` }),
  shell: (via, { size }) => via.command('shell', { input: putLines(size / 100, 'shell') }),
  'watch --rev': (via, { size }) => via.command('watch shop/ --prefix --rev 1', { lines: 3 * size }),
  'lease timetolive --keys': (via, { lease }) => via.command(`lease timetolive ${lease} --keys`),
  'lease revoke': (via, { lease }) => via.command(`lease revoke ${lease}`),
  'del, undelete': (via) => via.command('del counter').then(() => via.command('undelete counter')),
  'make-mirror': (via, { standby, size }) => mirror(via, standby, 'make-mirror', 'env', size / 10),
  'make-mirror --sync': (via, { standby, size }) => mirror(via, standby, 'make-mirror --sync', 'shop', size),
  'get through grpc-proxy': (via) => throughProxy(via, 'grpc-proxy start', 'get shop/ --prefix'),
  'get through gateway': (via) => throughProxy(via, 'gateway start', 'get shop/ --prefix'),
  ...Object.fromEntries(libraryJobs.map((name) => [`library: ${name}`, (via, { size }) => via.library(name, size)])),
  'JSON: range': (via) => via.http('v3/kv/range', shopInJson),
  'JSON: txn': (via) => via.http('v3/kv/txn', { success: [{ request_range: shopInJson }] }),
  'JSON: put': (via, { size }) => repeat(size / 20, (i) => via.http('v3/kv/put', { key: btoa(`json/${i}`) })),
  'JSON: /kv': (via, { size }) => repeat(size / 20, (i) => via.http(`kv/${orderKey(i)}`)),
  'JSON: leases': (via) => via.http('v3/lease/leases', {}),
  'JSON: watch': (via, { size }) =>
    via.stream('v3/watch', { create_request: { ...shopInJson, start_revision: 1 } }, size),
  'JSON: deleterange': (via) =>
    via.http('v3/kv/deleterange', { key: btoa('csv/'), range_end: btoa('csv0'), prev_kv: true }),
  'JSON: users': (via) => via.http('v3/auth/user/list', {}),
  'JSON: snapshot': (via) => via.http('v3/maintenance/snapshot', {}),
  '/metrics': (via) => via.http('metrics'),
  'console: counts': (via) => via.console('counts', { ranges: [shop] }),
  'console: key': (via) => via.console('key', { key: 'document' }),
  'console: save': (via, { size }) =>
    repeat(size / 100, (i) => via.console('save', { key: `saved/${i}`, value: hex(i), expected: 0 })),
  'console: leases': (via) => via.console('leases', {}),
  'console: cluster': (via) => via.console('cluster', {}),
  'console: largestPrefixes': (via) => via.console('largestPrefixes', {}),
  'console: export': (via) => download(via, { what: 'export', ranges: [shop] }),
  'console: folder': (via) => via.console('folder', { within: shop, prefix: 'shop/', separator: '/' }),
  'console: rows': (via, { size }) => via.console('rows', { ranges: [shop], limit: Math.ceil(size / 10) }),
  'console: search': (via) => via.console('search', { ranges: [shop], text: 'absent', kind: 'contains', values: true }),
  'console: history': (via) => via.console('history', { key: 'counter' }),
  'console: locks': (via) => via.console('locks', {}),
  'console: users': (via) => via.console('users', {}),
  'console: compare': (via) => via.console('compare', { left: 'shop/', right: 'imported/' }),
  'console: import': (via, { csv }) =>
    carryOut(via, { what: 'import', name: 'a.csv', content: csv, prefix: 'upload/' }),
  'console: copy': (via) => carryOut(via, { what: 'copy', from: 'shop/', to: 'duplicate/', one: false }),
  'console: move': (via) => carryOut(via, { what: 'move', from: 'duplicate/', to: 'moved/', one: false }),
  'console: delete': (via) => carryOut(via, { what: 'delete', ranges: [{ start: 'moved/', end: 'moved0' }] }),
  'console: rollback': (via, { revision }) => carryOut(via, { what: 'rollback', prefix: 'env/', to: revision }),
  ...releaseJobs,
  'rollback shop/': (via, { revision }) => via.command(`rollback shop/ --to ${revision} --yes`),
  'compaction --physical': async (via) => {
    const { header } = JSON.parse(await via.http('v3/maintenance/status', {}));
    await via.command(`compaction --physical ${header.revision}`);
  },
  defrag: (via) => via.command('defrag'),
};
