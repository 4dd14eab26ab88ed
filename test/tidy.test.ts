// Checks the style rules that can be automated: import directions, banned globals in core modules, unused files and
// leftovers.
import { existsSync, readFileSync, readdirSync } from 'node:fs';
import { dirname, join, posix, sep } from 'node:path';
import { describe, expect, it } from 'vitest';
import { listTestFiles } from '../scripts/test/test-files.mjs';
import { findViolation, tidyPatterns } from './tidy-patterns.ts';

const top = join(import.meta.dirname, '..');
const src = join(top, 'src');
const files = readdirSync(src, { recursive: true, encoding: 'utf8' })
  .filter((f) => /\.tsx?$/.test(f))
  .map((f) => f.replaceAll(sep, '/'))
  .sort();
const pages = readdirSync(top)
  .concat(
    ['docs', 'src'].flatMap((dir) =>
      readdirSync(join(top, dir), { recursive: true, encoding: 'utf8' }).map((f) => join(dir, f)),
    ),
  )
  .filter((f) => f.endsWith('.md'));
const text = new Map(files.map((f) => [f, readFileSync(join(src, f), 'utf8')]));

/** The rows of the table of modules in ARCHITECTURE.md. */
const rows = [
  ...readFileSync(join(top, 'ARCHITECTURE.md'), 'utf8').matchAll(
    /^\| `src\/([^`{]*)(?:\{(.*?)\})?` \|.*\| ?([^|]*?) \|$/gm,
  ),
].map(([, path, choices = '', names]) => ({
  modules: choices.split(',').map((choice) => path + choice),
  names: names.split(', ').filter(Boolean),
}));
const modules = rows.flatMap((row) => row.modules);
const isWithin = (path: string, module: string): boolean => `${path}/`.startsWith(`${module}/`);

/** A file belongs to the module with the longest matching path. */
const moduleOf = (file: string): string =>
  modules.filter((module) => isWithin(file, module)).sort((a, b) => b.length - a.length)[0];

const standsFor = (name: string, module: string): boolean =>
  name === module || name === 'any' || (name === 'server' && isWithin(module, name));

function mayImport(from: string, to: string): boolean {
  const row = rows.find((one) => one.modules.includes(from))!;
  const isNamed = ['base', ...row.modules].includes(to) || row.names.some((name) => standsFor(name, to));
  return isNamed && modules.indexOf(to) <= modules.indexOf(from);
}

/**
 * The directories of `src/commands`, and the sibling directories that each may import. The first three are shared
 * infrastructure and import no command. Files directly in `src/commands` assemble the program.
 */
const commandFolders: Readonly<Record<string, readonly string[]>> = (() => {
  const frame = ['process', 'printers', 'cli'];
  return {
    process: [],
    printers: ['process'],
    cli: ['process', 'printers'],
    ...Object.fromEntries(
      ['access', 'cert', 'concurrency', 'dev', 'kv', 'lease', 'proxy', 'server', 'ui', 'util'].map((f) => [f, frame]),
    ),
    cluster: [...frame, 'util'],
    backup: [...frame, 'cluster', 'util'],
    data: [...frame, 'kv', 'backup'],
    sidecar: [...frame, 'kv'],
    tools: [...frame, 'kv', 'cluster'],
  };
})();

interface Import {
  readonly from: string;
  readonly to: string;
  readonly typeOnly: boolean;
}

function importsOf(file: string, source = text.get(file)!): Import[] {
  const out: Import[] = [];
  for (const m of source.matchAll(/(?:^|\n)\s*(?:import|export)\s+(type\s+)?(?:[^'";]*?\sfrom\s+)?'([^']+)'/g))
    out.push({ from: file, to: m[2]!, typeOnly: m[1] !== undefined });
  for (const m of source.matchAll(/\bimport\(\s*'([^']+)'\s*\)/g)) out.push({ from: file, to: m[1]!, typeOnly: false });
  return out;
}
const imports = files.flatMap((file) => importsOf(file));
const resolveLocal = (i: Import): string => posix.join(posix.dirname(i.from), i.to);

/** Finds import cycles by depth-first search, and returns each as a list of files. */
function findCycles(graph: ReadonlyMap<string, readonly string[]>): string[][] {
  const cycles: string[][] = [];
  const finished = new Set<string>();
  const visit = (file: string, path: readonly string[]): void => {
    if (path.includes(file)) cycles.push([...path.slice(path.indexOf(file)), file]);
    else if (!finished.has(file)) {
      for (const next of graph.get(file) ?? []) visit(next, [...path, file]);
      finished.add(file);
    }
  };
  for (const file of graph.keys()) visit(file, []);
  return cycles;
}

const filesPerDirectoryMax = 40;

/** Modules that may use time, randomness, files, sockets and the process only through injected dependencies. */
const core = [
  ...['base', 'raft', 'api', 'store'],
  ...modules.slice(modules.indexOf('server/mvcc'), modules.indexOf('server/offline')),
];
describe.each(Object.entries(tidyPatterns))('the rule %s', (rule, { patterns }) => {
  it.each(patterns)('catches with %s the bad example %j', (pattern, example) => {
    expect(example).toMatch(pattern);
    expect(findViolation(rule, example)).toBeDefined();
  });

  it('accepts ordinary code', () => {
    expect(findViolation(rule, 'export const at = new Date(clock.now()); // The time.')).toBeUndefined();
  });
});

describe('tidy', () => {
  it('the scan finds the source files and their imports', () => {
    expect(files.length).toBeGreaterThan(30);
    expect(imports.length).toBeGreaterThan(100);
  });

  it.each([
    "import a from 'x';",
    "import type {\n  A,\n} from 'x';",
    "import 'x';",
    "export * from 'x';",
    "await import('x');",
  ])('the scan finds the import in %j', (source) => {
    expect(importsOf('a.ts', source)).toMatchObject([{ to: 'x' }]);
  });

  it('every command is declared with defineCommand', () => {
    expect(files.filter((f) => findViolation('untypedCommand', text.get(f)!))).toEqual([]);
  });

  it('the server does not import the console, except in its entry point', () => {
    const toConsole = imports.filter(
      (i) => i.from.startsWith('server/') && /^(member-)?console\b/.test(resolveLocal(i)),
    );
    expect(toConsole.map((i) => i.from)).toEqual(['server/embed.ts']);
  });

  const moduleImports = imports
    .filter((i) => i.to.startsWith('.') && !i.to.endsWith('/package.json'))
    .map((i) => ({ file: i.from, from: moduleOf(i.from), to: moduleOf(resolveLocal(i)) }));

  it("every source file is in a module of ARCHITECTURE.md's table, and every module has a file", () => {
    expect(new Set(files.map(moduleOf))).toEqual(new Set(modules));
  });

  it("modules import only what ARCHITECTURE.md's table allows", () => {
    expect(moduleImports.filter(({ from, to }) => !mayImport(from, to))).toEqual([]);
    expect(mayImport('client', 'store')).toBe(false);
    expect(mayImport('server/apply', 'server/consensus')).toBe(false);
  });

  it("ARCHITECTURE.md's table names no import that the source lacks", () => {
    const isUsed = (row, name) =>
      moduleImports.some(
        ({ from, to }) => row.modules.includes(from) && !row.modules.includes(to) && standsFor(name, to),
      );
    const unused = rows.flatMap((row) =>
      row.names.filter((name) => !isUsed(row, name)).map((name) => `${row.modules}: ${name}`),
    );
    expect(unused).toEqual([]);
  });

  it("imports form no cycle, type imports included, except among raft's roles", () => {
    const graph = new Map(
      files.map((f) => [
        f,
        importsOf(f)
          .filter((i) => i.to.startsWith('.'))
          .map(resolveLocal),
      ]),
    );
    const cycles = findCycles(graph);
    // The files of raft's roles import each other for role changes. Finding those cycles shows that the search works.
    const isAmongRoles = (cycle: readonly string[]): boolean => cycle.every((f) => f.startsWith('raft/'));
    expect(cycles.some(isAmongRoles)).toBe(true);
    expect(cycles.filter((cycle) => !isAmongRoles(cycle)).map((cycle) => cycle.join(' → '))).toEqual([]);
  });

  it('no directory exceeds the limit on source files', () => {
    const counts = new Map<string, number>();
    for (const root of ['src', 'test'])
      for (const f of readdirSync(join(top, root), { recursive: true, encoding: 'utf8' })) {
        const dir = join(root, dirname(f));
        if (/\.(tsx?|m[jt]s)$/.test(f) && !f.includes('node_modules')) counts.set(dir, (counts.get(dir) ?? 0) + 1);
      }
    expect([...counts].filter(([, count]) => count > filesPerDirectoryMax)).toEqual([]);
  });

  it('directories in src/commands import only their allowed siblings', () => {
    const folderOf = (file: string): string | undefined => /^commands\/([^/]+)\//.exec(file)?.[1];
    const wrong: string[] = [];
    for (const i of imports) {
      const from = folderOf(i.from);
      if (from === undefined || !i.to.startsWith('.')) continue;
      const target = resolveLocal(i);
      const to = folderOf(target);
      if (
        target.startsWith('commands/') &&
        from !== to &&
        (to === undefined || commandFolders[from]?.includes(to) !== true)
      )
        wrong.push(`${i.from} imports ${target}`);
    }
    expect(wrong).toEqual([]);
    expect(new Set(files.map(folderOf).filter((f) => f !== undefined))).toEqual(new Set(Object.keys(commandFolders)));
  });

  it('core modules use no I/O modules or banned globals directly', () => {
    const wrong: string[] = [];
    for (const f of files) {
      if (!core.includes(moduleOf(f))) continue;
      for (const i of importsOf(f)) if (findViolation('ioModule', i.to)) wrong.push(`${f} imports ${i.to}`);
      const hit = findViolation('uninjectedGlobal', text.get(f)!);
      if (hit) wrong.push(`${f} uses ${hit}`);
    }
    expect(wrong).toEqual([]);
  });

  it('only src/host contains platform-specific code', () => {
    // Code must split file paths with `dirname` and `basename`, since Windows also uses backslashes. Only the modules
    // in `handlesFiles` are checked, because there a variable named `path` is never a key or a URL.
    const handlesFiles = /^(store|server\/(wal|snap|times|bootstrap|offline|start))\//;
    const wrong = [...text]
      .filter(([f]) => !f.startsWith('host/'))
      .flatMap(([f, t]) =>
        [findViolation('platformCode', t), handlesFiles.test(f) && findViolation('splitPath', t)]
          .filter(Boolean)
          .map((hit) => `${f}: ${hit}`),
      );
    expect(files.some((f) => handlesFiles.test(f))).toBe(true);
    expect(wrong).toEqual([]);
  });

  it('only src/host checks which JavaScript runtime is in use', () => {
    const checking = files.filter(
      (f) => findViolation('runtimeCheck', text.get(f)!) ?? findViolation('runtimeImport', text.get(f)!),
    );
    expect(checking).toContain('host/platform/runtime.ts');
    expect(checking.filter((f) => !f.startsWith('host/'))).toEqual([]);
  });

  it('commands test for a terminal only through isTerminal', () => {
    const found = files.filter((f) => f.startsWith('commands/') && /\b(isatty|isTTY)\b/.test(text.get(f)!));
    expect(found).toEqual(['commands/process/caller.ts']);
  });

  it('each library is imported only by the modules that own it', () => {
    const owner: Record<string, readonly string[]> = {
      '@grpc/grpc-js': ['wire'],
      'node:http2': ['wire', 'server/http', 'client'],
      protobufjs: ['api', 'decode'],
      commander: ['commands'],
      chalk: ['commands'],
      ora: ['commands'],
      'cli-table3': ['commands'],
    };
    const wrong = imports.filter((i) => owner[i.to] !== undefined && !owner[i.to]!.includes(moduleOf(i.from)));
    expect(wrong.map((i) => `${i.from} imports ${i.to}`)).toEqual([]);
  });

  it('every source file is imported or is an entry point', () => {
    const entries = new Set([
      'main.ts',
      'commands/control.ts',
      'commands/client-commands.ts',
      'client/index.ts',
      'server/embed.ts',
      'testing/index.ts',
      // The console's entry points are bundled by scripts/build/page.mjs.
      'console/page/first.ts',
      'console/page/main.tsx',
      'console/page/plotter.ts',
      'console/page/editor.ts',
      'console/page/yaml-worker.ts',
      // commands/man.ts is imported by scripts/generate/man-pages.mjs.
      'commands/man.ts',
      ...files.filter((f) => f.startsWith('host/workers/') || f.startsWith('workers/')),
    ]);
    const used = new Set(imports.filter((i) => i.to.startsWith('.')).map(resolveLocal));
    expect(files.filter((f) => !used.has(f) && !entries.has(f) && !f.endsWith('.d.ts'))).toEqual([]);
  });

  it('the source has no to-do markers or debugging statements', () => {
    expect(files.filter((f) => !f.startsWith('commands/') && findViolation('leftover', text.get(f)!))).toEqual([]);
  });

  it('no module exports a variable, since the chunks of the command line copy their imports', () => {
    expect(files.filter((f) => findViolation('exportedVariable', text.get(f)!))).toEqual([]);
  });

  it('a test file with long forms has the tag `long`, without which nothing runs them', () => {
    // `scripts/test/containers.mjs --long` runs the long tests of the container images, so they need no tag.
    const untagged = listTestFiles('test')
      .filter((file) => file.text.includes('TSETCD_FULL') && !file.tags.includes('long'))
      .filter(({ path }) => !/^test\/system\/(containers|kubernetes)\//.test(path));
    // This file names the variable without having the tag, and so serves as the bad example.
    expect(untagged.map(({ path }) => path)).toEqual(['test/tidy.test.ts']);
  });

  it('a comment begins with its subject', () => {
    expect([...text].flatMap(([f, t]) => findViolation('riddle', t)?.concat(` in ${f}`) ?? [])).toEqual([]);
  });

  it('every cited rule ID is defined in docs/internals/rules.md', () => {
    const code = /\b(?:G-[A-Z]+|[DF])-\d+\b/g;
    const rules = new Set(
      readFileSync(join(top, 'docs/internals/rules.md'), 'utf8')
        .match(/^- \*\*[GDF]-[^*]+/gm)
        ?.map((row) => row.slice('- **'.length)),
    );
    const tests = readdirSync(join(top, 'test'), { recursive: true, encoding: 'utf8' }).filter((f) =>
      /\.(ts|mjs)$/.test(f),
    );
    const cited = [...text.values(), ...tests.map((f) => readFileSync(join(top, 'test', f), 'utf8'))].flatMap(
      (t) => t.match(code) ?? [],
    );
    expect(cited.length).toBeGreaterThan(100);
    // The scan covers this file, so it must find these bad examples.
    expect([...new Set(cited)].filter((c) => !rules.has(c))).toEqual(['G-KV-0', 'D-0', 'F-0']);
  });

  it('every row of a table has as many cells as its header', () => {
    const countCells = (row) => row.split(/(?<!\\)\|/).length;
    const findUnevenRows = (markdown) =>
      (markdown.match(/^ *\|.*\n *\|[-:| ]+\|(?:\n *\|.*)*/gm) ?? [])
        .map((table) => table.split('\n'))
        .flatMap(([header, ...rows]) => rows.filter((row) => countCells(row) !== countCells(header)));
    expect(findUnevenRows('| a |\n|---|\n| b \\| c |\n| | d |')).toEqual(['| | d |']);
    expect(pages.flatMap((page) => findUnevenRows(readFileSync(join(top, page), 'utf8')))).toEqual([]);
  });

  it('documentation links point to existing files and headings', () => {
    const badPage = '[a](missing.md) [b](README.md#missing)';
    const textOf = (page: string): string => (page === 'bad.md' ? badPage : readFileSync(join(top, page), 'utf8'));
    const links = [...pages, 'bad.md'].flatMap((page) =>
      [...textOf(page).matchAll(/\]\((?!https?:)([^)\s#]*)(?:#([^)]*))?\)/g)].map(([, to = '', heading]) => ({
        page,
        to: to === '' ? page : join(dirname(page), to),
        heading,
      })),
    );
    expect(links.length).toBeGreaterThan(20);
    expect(links.filter(({ to }) => !existsSync(join(top, to)))).toEqual([{ page: 'bad.md', to: 'missing.md' }]);
    // Computes a heading's anchor: lower case, with hyphens for spaces and no other punctuation.
    const nameOf = (heading: string): string =>
      heading
        .toLowerCase()
        .replace(/[^\p{L}\p{N} _-]/gu, '')
        .replaceAll(' ', '-');
    const headings = (page: string): string[] =>
      [...textOf(page).matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) => nameOf(heading));
    expect(links.filter(({ to, heading }) => heading !== undefined && !headings(to).includes(heading))).toEqual([
      { page: 'bad.md', to: 'README.md', heading: 'missing' },
    ]);
  });
});
