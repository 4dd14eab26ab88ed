// `npm run release [-- --tag vVERSION]`
// Builds all release files into packages/: those of `npm run package` with their SBOM, the compiled executable's archive
// for this machine's architecture, the npm package, the Helm chart and SHA256SUMS. Runs on Linux, and publishes nothing.
// With --tag, it fails unless the tag names the package's version.
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { flagsOf, misuse } from '../lib/flags.mjs';
import { installDependencies } from '../lib/install-dependencies.mjs';
import { manifest, readSourceDate, top } from '../lib/project.mjs';
import { tarGz } from './archives.mjs';
import { writeChecksums } from './checksums.mjs';

const { version } = manifest;
const { tag = `v${version}` } = flagsOf(import.meta.filename, { tag: { type: 'string' } });
if (tag !== `v${version}`) misuse(import.meta.filename, `the tag is ${tag}, but package.json has version ${version}`);
if (process.platform !== 'linux') misuse(import.meta.filename, 'a release can be built only on Linux');

const out = join(top, 'packages');
const run = (program, ...args) => execFileSync(program, args, { cwd: top, stdio: ['ignore', 'ignore', 'inherit'] });

installDependencies();
run(process.execPath, 'scripts/package/package.mjs', '--out', out);
run(process.execPath, 'scripts/package/compile.mjs', '--out', join(top, '.cache/compiled'), '--archive', out);
console.error('adding the npm package and the Helm chart');
run('npm', 'pack', '--ignore-scripts=false', '--loglevel=warn', '--pack-destination', out);
writeFileSync(join(out, `tsetcd-chart-${version}.tgz`), packChart());
process.stdout.write(writeChecksums(out));

function packChart() {
  const charts = join(top, 'deploy/helm');
  const files = readdirSync(charts, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .sort()
    .map((file) => ({ path: relative(charts, file), content: readFileSync(file) }));
  return tarGz(files, readSourceDate());
}
