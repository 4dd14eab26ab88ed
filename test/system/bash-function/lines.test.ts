// Runs every documented line of the short commands as the program and as the function of `shell --bash`.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { CommandSpec } from '../../../src/commands/cli/spec.ts';
import { clientRootCommand } from '../../../src/commands/client-commands.ts';
import { freePorts, repoRoot } from '../../support/member.ts';
import { pages } from '../docs/page.ts';
import { countConnections, defineFunction, defineProgram, startRelayedMember } from './bash-session.ts';

const listShortCommands = (spec: CommandSpec, words: string[] = []): { name: string; spec: CommandSpec }[] =>
  spec.isShort === true
    ? [{ name: words.join(' '), spec }]
    : (spec.commands ?? []).flatMap((child) => listShortCommands(child, [...words, child.name]));
const shortCommands = listShortCommands(clientRootCommand);

/** The words of each line, up to a comment or other shell syntax. */
function listDocumentedLines(): string[] {
  const examples = shortCommands.flatMap(({ spec }) => (spec.examples ?? []).map(({ command }) => `tsetcd ${command}`));
  const text = [...examples, ...pages.map((page) => readFileSync(join(repoRoot, page), 'utf8'))].join('\n');
  const word = String.raw`(?:"[^"\n]*"|'[^'\n]*'|[^\s|;&<>()#\x60'"\\])+`;
  const names = shortCommands.map(({ name }) => name).join('|');
  const pattern = new RegExp(
    String.raw`\b(?:tsetcd|etcdctl|kv) ((?:-\S+ (?:\S+ )??)*(?:${names})\b(?: +${word})*)`,
    'g',
  );
  const lines = [...text.matchAll(pattern)].map(([, line]) =>
    line
      // Only the test's member may be reached, and no lease may expire during the test.
      .replace(/--(endpoints|discovery-srv)[= ]\S+/g, '')
      .replace(/(--ttl[= ]|lease grant )\d\w?\b/, '$11h')
      .replace(/\$\([^)]*\)|\$\{[^}]*\}|\$\w+/g, 'x')
      .trim(),
  );
  return [...new Set(lines)];
}

/** Lease IDs and the relay's port differ between runs. */
const mask = (text: string): string =>
  text.replace(/127\.0\.0\.1:\d+/g, 'ENDPOINT').replace(/\b([0-9a-f]{14,16}|\d{17,19})\b/g, 'ID');

it('marks exactly the commands that the manual names as short', () => {
  const leases = ['grant', 'list', 'revoke', 'timetolive'].map((name) => `lease ${name}`);
  expect(shortCommands.map(({ name }) => name).sort()).toEqual(['del', 'get', ...leases, 'put', 'txn']);
});

it('gives each documented line the output, status and effect of the program', { timeout: 600_000 }, async () => {
  const lines = listDocumentedLines();
  expect(lines.length).toBeGreaterThan(60);
  // With the same peer URL, both members have the same IDs.
  const [peerPort] = await freePorts(1);
  const play = async (definition: string) => {
    const { member, relay, admin, bash } = await startRelayedMember({ peerPort });
    writeFileSync(join(bash.dir, 'input'), 'version("k") = "0"\n\nput k first\n\nget k\n\n');
    await admin('put greeting hello\nput config/port 80\nput app/live blue\nput web/1 up\n');
    await bash.ok(definition);
    const results: object[] = [];
    const runAll = async (): Promise<void> => {
      for (const line of lines) {
        const before = relay.connections;
        const { status, stdout, stderr } = await bash.run(`kv ${line} <input`);
        results.push({ line, status, stdout: mask(stdout), stderr: mask(stderr) });
        // These lines read their input, or log in.
        if (/^txn|^put \S+( --\S+)*$|--user/.test(line)) relay.connections = before;
      }
    };
    const connections = await countConnections(relay, runAll);
    const store = mask(await admin('get --prefix -w json\nlease list\n'));
    await member.stop('SIGKILL');
    return { results, store, connections };
  };
  const program = await play(defineProgram);
  const { results, store, connections } = await play(defineFunction);
  expect(results).toEqual(program.results);
  expect(store).toBe(program.store);
  expect(program.connections).toBeGreaterThan(30);
  expect(connections).toBeLessThanOrEqual(2);
});
