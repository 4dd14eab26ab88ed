'use strict';
// The start-up that all builds share: sets signal handlers and the process name, and runs a server or a command.
const { readFileSync, writeFileSync } = require('node:fs');
const { basename, dirname } = require('node:path');
const { isatty } = require('node:tty');

/**
 * Names the process after the program instead of `node`, so that `killall etcdctl`, `pidof etcd` and kube-bench find
 * it. Also removes the interpreter, if there is one, from the command line that `ps` shows.
 */
function showName(program, args) {
  if (process.platform !== 'linux') return;
  try {
    const words = readFileSync('/proc/self/cmdline', 'utf8').split('\0').slice(0, -1);
    if (words.length > args.length + 1) {
      const path = words.at(-args.length - 1);
      // The kernel passes a script's full path. Init scripts that start `etcd` through PATH search for the bare name.
      const isInPath = program === 'etcd' && process.env.PATH?.split(':').includes(dirname(path));
      process.title = [isInPath ? program : path, ...args].join(' ');
    }
    writeFileSync('/proc/self/comm', program);
  } catch {
    // Without /proc, no tool can look up process names either.
  }
}

/**
 * Makes `nohup` work. Node resets ignored signals, so ignore SIGHUP again if no standard stream is a terminal. Commands
 * that hold a lock or a lease undo this: see `exitOnHangup` in src/commands/process/signals.ts.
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

/**
 * Chooses between a server and a command, by the name under which the program was invoked and by its first argument.
 * `serve` and `runControl` load and call the functions of these names in src/main.ts and src/commands/control.ts.
 */
function startProgram({ serve, runControl }) {
  const program = basename(process.argv[1]).replace(/\.(js|mjs|cjs)$|(-(linux|windows)-(x64|arm64))?(\.exe)?$/i, '');
  const args = process.argv.slice(2);
  // Without a listener, Node would open its debugger port, which has no authentication.
  process.on('SIGUSR1', () => {});
  endOnSignalsAsInit();
  outliveTerminal();
  const serves = ['server', 'gateway', 'grpc-proxy'].includes(args[0]);
  if (program === 'etcd' || (program !== 'etcdctl' && program !== 'etcdutl' && serves)) {
    showName(program, args);
    serve(program, args).catch(fail);
  } else {
    runControl(program, args).catch(fail);
    // Changing the title overwrites the original bytes of the arguments, which `runControl` has read by now.
    if (program === 'etcdctl' || program === 'etcdutl') showName(program, args);
  }
}

function fail(error) {
  process.stderr.write(`${error && error.stack ? error.stack : error}\n`);
  process.exit(1);
}

module.exports = { startProgram };
