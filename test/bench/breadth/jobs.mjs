// The jobs of `breadth`, and their data. They run in this order on one member; a job may use an earlier one's result.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { library } from '../loads.mjs';

const opsPerTxn = 100;
const times = (n, make) => Array.from({ length: Math.ceil(n) }, (_, i) => make(i));
const hex = (i) => (Math.imul(i + 1, 0x9e3779b1) >>> 0).toString(16);
const orderKey = (i) => `shop/region-${i % 17}/${hex(i)}`;
const order = (i) =>
  JSON.stringify({ order: hex(i), total: i * 1.25, items: times(1 + (i % 6), (j) => `sku-${hex(i + j)}`) });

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
    await client.call(rpc.Auth.userAdd, { name: `user-${i}`, options: { noPassword: true } });
    await client.call(rpc.Auth.userGrantRole, { user: `user-${i}`, role: `team-${i}` });
  }
  const files = {
    'orders.csv': `key,value\n${times(size, (i) => `${hex(i)},${i}\n`).join('')}`,
    'app.env': times(size, (i) => `NAME_${i}=${hex(i)}\n`).join(''),
    'app.properties': times(size, (i) => `pool${i % 90}.item${i}=${hex(i)}\n`).join(''),
    'nested.yaml': times(size / 4, (i) => `app${i}:\n  limits: {cpu: 2}\n  zones: [x, y]\n`).join(''),
    'list.tmpl': '{{range .}}{{.}}\n{{end}}',
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, name), text);
  mkdirSync(join(dir, 'layers'));
  for (let i = 0; i < size / 50; i++)
    writeFileSync(join(dir, `layers/${i}.yaml`), `log: {level: l${i}}\napp${i}: {on: yes}\n`);
  return { size, revision, csv: files['orders.csv'] };
}

const commandLines = [
  ...['', ' -w json', ' -w yaml', ' -w grid', ' --decode json', ' --sort-by modify'].map(
    (flags) => `get shop/ --prefix${flags}`,
  ),
  'find shop/ --value sku-a',
  'du shop/',
  'tree shop/',
  'history counter',
  'history shop/ --prefix',
  'locks locks/',
  'lease list -w json',
  'user list -w grid',
  'export shop/ --output shop.jsonl',
  'export shop/ --format yaml --output shop.yaml',
  'export locks/ --output locks.jsonl',
  'import shop.jsonl --to imported/',
  'import shop.yaml --to other/ --dry-run',
  'import orders.csv --to csv/',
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
  'snapshot save store.db',
  'util snapshot status store.db',
  'util snapshot restore store.db --data-dir restored',
  'backup run --to backups',
  'backup verify --from backups',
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
];

const shop = { start: 'shop/', end: 'shop0' };
const shopInJson = { key: btoa(shop.start), range_end: btoa(shop.end) };
async function repeat(n, work) {
  for (let i = 0; i < n; i++) await work(i);
}
async function carryOut(via, batch) {
  const { revision } = JSON.parse(await via.console('plan', batch));
  await via.console('carryOut', { id: batch.what, batch, revision });
}

export const jobs = {
  ...Object.fromEntries(commandLines.map((line) => [line, (via) => via.command(line)])),
  ...Object.fromEntries(libraryJobs.map((name) => [`library: ${name}`, (via, { size }) => via.library(name, size)])),
  'JSON: range': (via) => via.http('v3/kv/range', shopInJson),
  'JSON: txn': (via) => via.http('v3/kv/txn', { success: [{ request_range: shopInJson }] }),
  'JSON: put': (via, { size }) => repeat(size / 20, (i) => via.http('v3/kv/put', { key: btoa(`json/${i}`) })),
  'JSON: /kv': (via, { size }) => repeat(size / 20, (i) => via.http(`kv/${orderKey(i)}`)),
  'JSON: leases': (via) => via.http('v3/lease/leases', {}),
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
  'console: delete': (via) => carryOut(via, { what: 'delete', ranges: [{ start: 'duplicate/', end: 'duplicate0' }] }),
  'rollback shop/': (via, { revision }) => via.command(`rollback shop/ --to ${revision} --yes`),
  'compaction --physical': async (via) => {
    const { header } = JSON.parse(await via.http('v3/maintenance/status', {}));
    await via.command(`compaction --physical ${header.revision}`);
  },
  defrag: (via) => via.command('defrag'),
};
