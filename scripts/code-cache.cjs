'use strict';
// `node code-cache.cjs DIST cli/main.cjs`: runs a program through typical commands, then saves the code that V8 compiled as
// its code cache. member.cjs is compiled completely instead. A member that rejoins its cluster or lags far behind runs
// much code that a first start does not, and compiling it would take a sixth of the CPU time until it has caught up.
// If Node starts with the flags in package/reproducible-cache.cjs, the cache is reproducible.
const fs = require('node:fs');
const http2 = require('node:http2');
const { join, resolve } = require('node:path');
const { cachedDataVersionTag, setFlagsFromString } = require('node:v8');
const { cacheFile, cacheOf, compileText, linkChunks, run } = require(join(__dirname, '..', 'bin', 'load.cjs'));
const { forbidMajorGc, reproducibleFlags, resetStartupFlags } = require('./package/reproducible-cache.cjs');

/** True for the single executable, whose Node is pinned. */
const isReproducible = reproducibleFlags.every((flag) => process.execArgv.includes(flag));
const assertNoMajorGc = isReproducible ? forbidMajorGc() : undefined;

// V8 accepts a cache only under the flags that it was saved with, so every flag returns to its default before that.
if (isReproducible) resetStartupFlags();
const defaultFlagsTag = cachedDataVersionTag();
const disabledFeatures = [];

function disableFeature(name) {
  const before = cachedDataVersionTag();
  setFlagsFromString(`--no-${name}`);
  if (cachedDataVersionTag() !== before) disabledFeatures.push(name);
}

function restoreFeatures() {
  for (const name of disabledFeatures) setFlagsFromString(`--${name}`);
  // A rejected cache only slows down the start, so it does not fail a build on a user's Node.
  if (isReproducible && cachedDataVersionTag() !== defaultFlagsTag)
    throw new Error('a V8 flag has changed, so V8 would reject the cache');
}

disableFeature('flush-bytecode');
// V8 records which functions reached the baseline compiler, and would compile them again at every start.
disableFeature('sparkplug');
// The higher compiler tiers depend on timing.
for (const name of ['maglev', 'turbofan']) disableFeature(name);

const [dist, program] = [resolve(process.argv[2]), process.argv[3]];
const scripts = new Map();
/**
 * In the npm package, a larger chunk has a cache only if a typical command loads it. The others hold the storage engine
 * and the server, whose commands run far longer than a cache would save.
 */
const rareChunkBytesMax = isReproducible ? Infinity : 200_000;

function compileOnce(name) {
  // Use the relative name, since the path would be embedded in the cache.
  if (!scripts.has(name)) scripts.set(name, compileText(fs.readFileSync(join(dist, name), 'latin1'), name));
  return scripts.get(name);
}

async function compileProgram() {
  if (program === 'member.cjs') {
    disableFeature('lazy');
    compileOnce(program);
    return;
  }
  for (const name of fs.readdirSync(join(dist, 'cli')))
    if (name.endsWith('.cjs') && fs.statSync(join(dist, 'cli', name)).size <= rareChunkBytesMax)
      compileOnce(`cli/${name}`);
  await useCli(
    linkChunks((name) =>
      name.startsWith('lib/') ? require(join(dist, name)) : run(compileOnce(name), join(dist, name)),
    ),
  );
}

/** Runs typical commands against a stub server that answers every call with only a header. */
async function useCli(bundle) {
  const response = Buffer.from('000000000a0a080801100118012001', 'hex');
  const server = http2.createServer();
  server.on('stream', (stream) => {
    stream.on('error', () => {});
    stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    stream.resume();
    stream.on('end', () => stream.end(response));
  });
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  const at = `--endpoints=127.0.0.1:${server.address().port}`;
  const lines = [
    ['put', 'a', 'b', at],
    ['get', 'a', at],
    ['get', 'a', '--prefix', '-w', 'json', at],
    ['get', 'a', '-w', 'fields', at],
    ['del', 'a', at],
    ['lease', 'grant', '5', at],
    ['member', 'list', at],
    ['endpoint', 'health', at],
    ['alarm', 'list', at],
    ['version'],
    ['--help'],
    ['put', '--help'],
    ['completion', 'bash'],
    ['__complete', 'g'],
    ['nope'],
  ];
  // Discard all output, and disable timers so that the cache does not depend on this machine's speed.
  const { writeSync } = fs;
  for (const timer of ['setTimeout', 'setInterval'])
    global[timer] = () => ({ ref() {}, unref() {}, refresh() {}, hasRef: () => false });
  fs.writeSync = (_fd, bytes, at = 0) => bytes.length - at;
  for (const line of lines) await bundle.runProgram('tsetcd', line, {});
  fs.writeSync = writeSync;
}

compileProgram().then(
  () => {
    assertNoMajorGc?.();
    restoreFeatures();
    for (const [name, script] of scripts)
      fs.writeFileSync(cacheFile(join(dist, name)), cacheOf(join(dist, name), script));
    process.exit(0);
  },
  (error) => {
    process.stderr.write(`${error.stack}\n`);
    process.exit(1);
  },
);
