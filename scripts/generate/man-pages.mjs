// `node scripts/generate/man-pages.mjs`: generates man/*.1 from the command tree, which is also the source of `--help`. Also
// lists the pages in package.json, since npm installs only listed pages.
import { build } from 'esbuild';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const top = join(dirname(fileURLToPath(import.meta.url)), '../..');

/** Page name → text. */
export async function manPages() {
  const dir = mkdtempSync(join(tmpdir(), 'tsetcd-man-'));
  try {
    const outfile = join(dir, 'man.cjs');
    await build({
      stdin: {
        contents: "export * from './man.ts'; export * from './client-commands.ts';",
        resolveDir: join(top, 'src/commands'),
      },
      bundle: true,
      platform: 'node',
      format: 'cjs',
      supported: { 'dynamic-import': false },
      outfile,
      logLevel: 'error',
      external: ['yaml', 'ora', 'cli-table3', 'fs-native-extensions'],
      plugins: [
        {
          // Only the command definitions are needed here, so leave out their implementations.
          name: 'no-work',
          setup: (b) =>
            b.onResolve({ filter: /\/(offline|certificates|serve|test-restore)\.ts$/ }, () => ({
              path: 'no-work',
              external: true,
            })),
        },
      ],
    });
    const { renderManPages, clientRootCommand } = createRequire(import.meta.url)(outfile);
    return renderManPages(clientRootCommand);
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const out = join(top, 'man');
  for (const old of readdirSync(out)) if (old.endsWith('.1')) rmSync(join(out, old));
  const pages = await manPages();
  for (const [name, text] of pages) writeFileSync(join(out, name), text);
  const manifest = join(top, 'package.json');
  const content = JSON.parse(readFileSync(manifest, 'utf8'));
  content.man = [...pages.keys()].sort().map((name) => `man/${name}`);
  writeFileSync(manifest, `${JSON.stringify(content, undefined, 2)}\n`);
}
