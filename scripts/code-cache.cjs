'use strict';
// Has a bundle do what it typically does, then keeps the code that V8 compiled for it: `node code-cache.cjs dist/cli.cjs`. Of member.cjs, it compiles
// everything: a member that returns to its cluster, or is far behind, runs much that a first start does not, and compiling that would take it a sixth of
// the CPU time until it has caught up. Under `node --hash-seed=1` the same bundle gives the same bytes.
const fs = require('node:fs');
const http2 = require('node:http2');
const { basename, join, resolve } = require('node:path');
const { setFlagsFromString } = require('node:v8');
const { Script } = require('node:vm');
const { cacheFile, cacheOf, compileText, frequent, nameBytes, run } = require(join(__dirname, '..', 'bin', 'load.cjs'));

/**
 * V8 takes compiled code only under the flags that it was made under, which its head names by a hash, behind a magic number, V8's version and the length of
 * the source. The flags of this process, and those that a member sets as it runs, are not the next one's.
 */
const flagHashAt = 12;
setFlagsFromString('--hash-seed=0');
const plainFlags = new Script('0').createCachedData().subarray(flagHashAt, flagHashAt + 4);
// What depends on the time leaves its marks in the code: compilers that come later, and collections that drop what has not been used for a while.
for (const flag of ['--no-sparkplug', '--no-maglev', '--no-opt', '--no-flush-bytecode']) setFlagsFromString(flag);

const file = resolve(process.argv[2]);
const isWhole = basename(file) === 'member.cjs';
if (isWhole) setFlagsFromString('--no-lazy');
// Where the bundle lies would stand in its code.
const script = compileText(fs.readFileSync(file, 'latin1'), basename(file));
const bundle = isWhole ? undefined : run(script, file);

/** Commands against a stand-in server that answers every call with an empty message. */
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
  // Nothing of this is to be seen, and how fast this machine is not either: no time-out comes to its end.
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
