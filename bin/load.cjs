'use strict';
// Loads a bundle of dist/ with the code that V8 made of it at build time, where that fits this Node and this very bundle.
const { readdirSync, readFileSync, writeFileSync } = require('node:fs');
const { basename, dirname, join } = require('node:path');
const { isatty } = require('node:tty');
const { Script } = require('node:vm');

/** The bundle's first line, which the cache begins with as well: `//` and 32 hexadecimal digits. */
const nameBytes = 34;
const shortCommandMsMax = 3000;

/** Beside the bundle, by what the code depends on. */
function cacheFile(file) {
  return `${file.slice(0, -4)}-${process.version}-${process.arch}.cache`;
}

/** @param cached bytes of a cache file, or undefined */
function compile(file, cached) {
  // The bundle is plain ASCII. Node reads a small file faster as UTF-8, and keeps a large one off the heap as Latin-1.
  return compileText(readFileSync(file, file.endsWith('member.cjs') ? 'latin1' : 'utf8'), file, cached);
}

function compileText(source, filename, cached) {
  const fits = cached !== undefined && cached.latin1Slice(0, nameBytes) === source.slice(0, nameBytes);
  const cachedData = fits ? cached.subarray(nameBytes) : undefined;
  return new Script(`(function(exports,require,module,__filename,__dirname){${source}\n})`, { filename, cachedData });
}

/** What to write to the cache file. */
function cacheOf(file, script) {
  return Buffer.concat([readFileSync(file).subarray(0, nameBytes), script.createCachedData()]);
}

/** Its own `require` would be made by `node:module`, which takes longer to load than what is asked of it. */
function run(script, file, load = (path) => require(path.startsWith('.') ? join(dirname(file), path) : path)) {
  const module = { exports: {} };
  script.runInThisContext()(module.exports, load, module, file, dirname(file));
  return module.exports;
}

/** The bundle's exports. */
function load(file) {
  let cached;
  try {
    cached = readFileSync(cacheFile(file));
  } catch {
    // Built by another Node: newer ones keep what they compile by themselves.
    require('node:module').enableCompileCache?.();
    return require(file);
  }
  return run(compile(file, cached), file);
}

function fail(error) {
  process.stderr.write(`${error && error.stack ? error.stack : error}\n`);
  process.exit(1);
}

/**
 * Loads the command line's entry point, and its other chunks on first use. Returns the entry point's exports.
 * `bundle` gives the exports of a file of dist/.
 */
function linkChunks(bundle) {
  const loaded = new Map();
  const requireChunk = (path) => {
    if (!path.startsWith('.')) return process.getBuiltinModule(path) ?? require(path);
    if (!loaded.has(path))
      loaded.set(path, path.startsWith('../') ? bundle(path.slice(3)) : bundle(`cli/${path.slice(2)}`)(requireChunk));
    return loaded.get(path);
  };
  return requireChunk('./main.cjs');
}

/**
 * Returns the `bundle` function for a directory. An upgrade removes the chunks that a running `shell` or backup job
 * may still need, so a command that lasts reads them into memory.
 */
function openDist(dist) {
  const sources = new Map();
  const readChunks = async () => {
    for (const name of readdirSync(join(dist, 'cli')).filter((file) => file.endsWith('.cjs'))) {
      sources.set(`cli/${name}`, readFileSync(join(dist, 'cli', name), 'latin1'));
      await new Promise(setImmediate);
    }
  };
  return (name) => {
    const file = `${dist}/${name}`;
    // A chunk that cannot be read is reported when it is needed.
    if (name === 'cli/main.cjs') setTimeout(() => void readChunks().catch(() => {}), shortCommandMsMax).unref();
    if (name.startsWith('lib/')) return require(file);
    return sources.has(name) ? run(compileText(sources.get(name), file), file) : load(file);
  };
}

/**
 * Shows the process as the program that it is: `killall etcdctl`, `pidof etcd` and kube-bench would look for `node` otherwise. The command line keeps its
 * arguments; only the interpreter in front of them goes. A single executable has none.
 */
function showName(program, args) {
  if (process.platform !== 'linux') return;
  try {
    const words = readFileSync('/proc/self/cmdline', 'utf8').split('\0').slice(0, -1);
    if (words.length > args.length + 1) {
      const path = words.at(-args.length - 1);
      // A script is always given its whole path. Start scripts that run `etcd` through PATH look for that word alone.
      const isInPath = program === 'etcd' && process.env.PATH?.split(':').includes(dirname(path));
      process.title = [isInPath ? program : path, ...args].join(' ');
    }
    writeFileSync('/proc/self/comm', program);
  } catch {
    // A sandbox without /proc: nobody there looks for names.
  }
}

/**
 * Node forgets which signals the process was told to ignore. After `nohup`, whose programs have no terminal on any standard stream, the end of the
 * terminal must not end the program. Commands that hold a lock or a lease undo this: `exitOnHangup` in src/commands/process/signals.ts.
 */
function outliveTerminal() {
  if (![0, 1, 2].some((fd) => isatty(fd))) process.on('SIGHUP', () => {});
}

/**
 * PID 1, such as the entry point of a container, has no default signal actions (pid_namespaces(7)). This handler takes
 * their place whenever the program has none of its own.
 */
function endOnSignalsAsInit() {
  if (process.pid !== 1) return;
  for (const name of ['SIGINT', 'SIGTERM'])
    process.on(name, (_name, number) => {
      if (process.listenerCount(name) === 1) process.exit(128 + number);
    });
}

/** Runs the program that the name it was called by and the first argument ask for. `bundle` gives the exports of a file of dist/. */
function start(bundle) {
  const program = basename(process.argv[1]).replace(/\.(js|mjs|cjs)$|(-(linux|windows)-(x64|arm64))?(\.exe)?$/i, '');
  const args = process.argv.slice(2);
  // Without a listener, Node would open its debugger port, which has no authentication.
  process.on('SIGUSR1', () => {});
  endOnSignalsAsInit();
  outliveTerminal();
  const serves = ['server', 'gateway', 'grpc-proxy'].includes(args[0]);
  if (program === 'etcd' || (program !== 'etcdctl' && program !== 'etcdutl' && serves)) {
    showName(program, args);
    bundle('member.cjs').serve(program, args).catch(fail);
  } else {
    linkChunks(bundle).runControl(program, args).catch(fail);
    // Only now, since `runControl` begins by reading the original bytes of the arguments.
    if (program === 'etcdctl' || program === 'etcdutl') showName(program, args);
  }
}

module.exports = { cacheFile, cacheOf, compile, compileText, linkChunks, openDist, run, start };
