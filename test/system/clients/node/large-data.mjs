// The reader that large-data.test.ts describes, for npm's etcd3, which must be installed in the given directory.
import { createRequire } from 'node:module';
import { join } from 'node:path';

const [modules, hosts, revision] = process.argv.slice(2);
const { Etcd3 } = createRequire(join(modules, 'x.js'))('etcd3');
const client = new Etcd3({ hosts });
const print = (kind, { key, value }) => console.log(`${kind} ${key} ${value.length}`);

for (const kv of (await client.getAll().prefix('range/').exec()).kvs) print('GET', kv);
for (const [prefix, start] of Object.entries({ 'value/': '0', 'deletion/': '0', 'resumed/': revision }))
  client
    .watch()
    .prefix(prefix)
    .startRevision(start)
    .watcher()
    .on('put', (kv) => print('PUT', kv))
    .on('delete', (kv) => print('DELETE', kv));
