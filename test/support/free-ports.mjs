// Finds ports for servers that tests start and restart.
import { closeSync, mkdirSync, openSync, readFileSync, rmSync, statSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const lowest = 10_000;
/**
 * The highest port to hand out, which is below the system's ephemeral range. Otherwise, an outgoing connection could
 * take a member's port while the member is down.
 */
const highest = (() => {
  try {
    return Math.min(
      32_000,
      Number(readFileSync('/proc/sys/net/ipv4/ip_local_port_range', 'latin1').split(/\s/)[0]) - 1,
    );
  } catch {
    return 32_000;
  }
})();
/**
 * A directory, shared by all test processes, with one file per reserved port. It keeps other tests from taking a port
 * whose server is briefly down.
 */
const claims = join(tmpdir(), `tsetcd-test-ports-${process.getuid?.() ?? 0}`);
/** The age at which a port reservation expires. It is longer than any test takes. */
const claimMs = 30 * 60 * 1000;
const own = new Set();
process.on('exit', () => {
  for (const claim of own) rmSync(claim, { force: true });
});

function isClaimed(port) {
  const claim = join(claims, String(port));
  try {
    closeSync(openSync(claim, 'wx'));
    own.add(claim);
    return false;
  } catch (error) {
    if (error.code !== 'EEXIST') throw error;
    // An expired reservation was left by a killed process, so delete it.
    const age = Date.now() - (statSync(claim, { throwIfNoEntry: false })?.mtimeMs ?? 0);
    if (age > claimMs) rmSync(claim, { force: true });
    return true;
  }
}

/** Whether no server listens on this port. */
const isFree = (port) =>
  new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });

/** Returns `n` ports that are free now. */
export async function freePorts(n) {
  const ports = [];
  mkdirSync(claims, { recursive: true });
  while (ports.length < n) {
    const port = lowest + Math.floor(Math.random() * (highest - lowest));
    if (!isClaimed(port) && (await isFree(port))) ports.push(port);
  }
  return ports;
}
