'use strict';
// `node code-cache.cjs dist/cli.cjs`: runs a bundle through typical commands, then saves the code that V8 compiled as
// its code cache. member.cjs is compiled completely instead. A member that rejoins its cluster or lags far behind runs
// much code that a first start does not, and compiling it would take a sixth of the CPU time until it has caught up.
// With `node --hash-seed=1`, the cache is reproducible.
const fs = require('node:fs');
const http2 = require('node:http2');
const { basename, join, resolve } = require('node:path');
const { setFlagsFromString } = require('node:v8');
const { Script } = require('node:vm');
const { cacheFile, cacheOf, compileText, frequent, nameBytes, run } = require(join(__dirname, '..', 'bin', 'load.cjs'));

/**
 * Offset of the flag hash in a code cache's header, after a magic number, V8's version and the source length. V8
 * accepts a cache only under the flags that it was made with. The flags of this process, and those that a member sets
 * at run time, differ from those of a newly started process, so the hash has to be replaced.
 */
const flagHashAt = 12;
setFlagsFromString('--hash-seed=0');
const plainFlags = new Script('0').createCachedData().subarray(flagHashAt, flagHashAt + 4);
// Turn off timing-dependent V8 features that would make the cache irreproducible: the higher compiler tiers, and the
// flushing of unused bytecode.
for (const flag of ['--no-sparkplug', '--no-maglev', '--no-opt', '--no-flush-bytecode']) setFlagsFromString(flag);

const file = resolve(process.argv[2]);
const isWhole = basename(file) === 'member.cjs';
if (isWhole) setFlagsFromString('--no-lazy');
// Use only the base name, since the path would be embedded in the cache.
const script = compileText(fs.readFileSync(file, 'latin1'), basename(file));
const bundle = isWhole ? undefined : run(script, file);

/** Runs typical commands against a stub server that answers every call with an empty message. */
async function useCli() {
  const server = http2.createServer();
  server.on('stream', (stream) => {
    stream.on('error', () => {});
    stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    stream.resume();
    stream.on('end', () => stream.end(Buffer.alloc(5)));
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
  const known = basename(file).startsWith('frequent') ? lines.filter(([word]) => frequent.includes(word)) : lines;
  for (const line of known) await bundle.runProgram('tsetcd', line, {});
  fs.writeSync = writeSync;
}

Promise.resolve(bundle && useCli()).then(
  () => {
    const code = cacheOf(file, script);
    code.set(plainFlags, nameBytes + flagHashAt);
    fs.writeFileSync(`${cacheFile(file)}.new`, code);
    fs.renameSync(`${cacheFile(file)}.new`, cacheFile(file));
    process.exit(0);
  },
  (error) => {
    process.stderr.write(`${error.stack}\n`);
    process.exit(1);
  },
);
