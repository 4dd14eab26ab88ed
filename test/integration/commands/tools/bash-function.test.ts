// The helper of `shell --bash` must notice a change of every variable that a short command reads.
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';

const src = join(import.meta.dirname, '../../../../src');
const read = (file: string): string => readFileSync(join(src, file), 'utf8');

/** The variables that no call in the helper depends on, by the reason. */
const irrelevant = {
  'other systems': ['APPDATA', 'ComSpec', 'LOCALAPPDATA', 'SystemRoot'],
  'child processes, the pager and signals': ['LISTEN_FDS', 'LISTEN_PID', 'PAGER', 'PATH', '_'],
  'standard input and progress lines': ['CI', 'UV_THREADPOOL_SIZE'],
  'servers and the prompt': ['GOFAIL_FAILPOINTS', 'GOFAIL_HTTP', 'NOTIFY_SOCKET', 'XDG_STATE_HOME'],
  "the library's grpc-js transport": ['GRPC_SSL_CIPHER_SUITES', 'NO_PROXY', 'no_grpc_proxy', 'no_proxy'],
};

it('compares every variable that the source reads, unless each call sends it', () => {
  const directories = 'base,bulk,client,decode,host,template,wire/client,commands/{cli,kv,lease,printers,process}';
  const pattern = /(process\.)?\benv(?:\['(\w+)'\]|\.([A-Z_]+)\b)|\b(?:xdg|windows): '(\w+)'/g;
  const used = globSync(`{${directories}}/**/*.ts`, { cwd: src })
    .flatMap((file) => [...read(file).matchAll(pattern)])
    // A call's own variables are not in `process.env`.
    .map(([, isOfProcess, ...names]) => ({ isOfProcess, name: names.join('') }))
    .filter(({ isOfProcess, name }) => isOfProcess || !/^(ETCDCTL|TSETCD)_/.test(name))
    .map(({ name }) => name);
  const compared = [...read('commands/tools/bash-function.bash').matchAll(/\$\{(\w+)@A\}/g)].map(([, name]) => name);
  expect(used).toEqual(expect.arrayContaining(['HOME', 'TZ', 'XDG_CACHE_HOME', 'TSETCD_DNS_SERVERS']));
  expect(new Set(used).difference(new Set([...compared, ...Object.values(irrelevant).flat()]))).toEqual(new Set());
});
