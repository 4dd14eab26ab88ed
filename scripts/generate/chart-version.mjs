// Copies the version in package.json to the Helm chart. `npm version` runs this.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { manifest, top } from '../lib/project.mjs';

const chart = join(top, 'deploy/helm/tsetcd/Chart.yaml');
writeFileSync(chart, readFileSync(chart, 'utf8').replace(/^(version|appVersion): .*/gm, `$1: ${manifest.version}`));
