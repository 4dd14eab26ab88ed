// `node scripts/test/compiled.mjs [--long]`: builds the compiled executable's release archive, and tests its content.
// Runs the tests that depend most on the runtime. --long runs all system tests and recordings, a store of 2 GB,
// 30 minutes of mixed load, and etcd's robustness suite.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, readlinkSync, rmSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { flagsOf } from '../lib/flags.mjs';
import { top } from '../lib/project.mjs';
import { bunVersion } from '../package/bun-binary.mjs';
import { finishSteps, runStep } from './steps.mjs';

const flags = flagsOf(import.meta.filename, { long: { type: 'boolean' } });
const dir = join(top, '.cache/compiled-archive');
const shortTests = [
  'test/smoke/',
  ...[
    'bun-host',
    'certificates',
    'child-processes',
    'moved-peer',
    'unread-log',
    'durability',
    'environment',
    'tls-settings',
    'two-builds',
  ].map((name) => `system/runtime/${name}`),
  ...['shared-streams', 'supervisor', 'terminal'].map((name) => `system/cli/${name}`),
  'system/bash-function/',
  'system/processes/signal-matrix',
  'system/backup/claims',
  'system/backup/promotion',
  'system/terminal/',
  'system/security/member',
  'system/robustness/faults',
];
const longSteps = [
  'npm test --silent test/smoke/ test/system/',
  'TSETCD_SPAWN=1 npm test --silent test/conformance/api/',
  'TSETCD_FULL=1 npm test --silent system/cli/cli.test system/runtime/memory-limit',
  'TSETCD_SOAK_SECONDS=1800 npm test --silent system/robustness/soak',
  'node scripts/test/etcd-tests.mjs --suite robustness --rounds 25',
];

process.chdir(top);
rmSync(dir, { recursive: true, force: true });
execFileSync('npm', ['run', '--silent', 'compile', '--', '--archive', dir], { stdio: 'inherit' });
execFileSync('tar', ['--strip-components=1', '-xzf', ...readdirSync(dir)], { cwd: dir });

const readDoc = (name) => readFileSync(join(dir, 'share/doc/tsetcd', name), 'utf8');
for (const name of ['etcd', 'etcdctl', 'etcdutl']) assert.equal(readlinkSync(join(dir, 'bin', name)), 'tsetcd');
assert.match(readDoc('LICENSES.txt'), /WebKit +commit [0-9a-f]{40}.*GNU LESSER GENERAL PUBLIC LICENSE/s);
assert.equal(JSON.parse(readDoc('sbom.cdx.json')).components.find(({ name }) => name === 'bun').version, bunVersion);

process.env.TSETCD_PROGRAM = join(dir, 'bin/tsetcd');
// These tests mostly wait for processes and timers, so they get as many workers as the system tier.
if (!flags.long) process.env.VITEST_MAX_WORKERS = String(availableParallelism() + 2);
const results = [];
for (const command of flags.long ? longSteps : [`npm test --silent ${shortTests.join(' ')}`])
  results.push(await runStep(command));
finishSteps(results);
