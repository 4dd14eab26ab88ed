// Part of `npm run generate`: embeds the files of deploy/ that `cluster init` writes, since the single executable has no
// such directory.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parse, stringify } from 'yaml';
import { top } from '../lib/project.mjs';

const read = (path) => readFileSync(join(top, 'deploy', path), 'utf8');
/** A unit's first comment explains the manual installation. */
const readUnit = (path) => read(path).replace(/^(#.*\n)+/, '');

export function readDeployFiles() {
  const groups = Object.entries({ member: 'etcd', backup: 'etcd-backup' }).map(([component, job]) => ({
    name: `ts${job}`,
    rules: parse(read('helm/tsetcd/alerts.yaml').replaceAll('{JOB}', `{job="${job}"}`))[component],
  }));
  return {
    memberUnit: readUnit('tsetcd.service'),
    backupUnit: readUnit('tsetcd-backup.service'),
    installScript: read('cluster/install.sh'),
    setupScript: read('cluster/setup.sh'),
    alertRules: stringify({ groups }, { lineWidth: 0 }),
  };
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  writeFileSync(join(top, 'src/ops/init/deploy-files.json'), `${JSON.stringify(readDeployFiles(), undefined, 2)}\n`);
