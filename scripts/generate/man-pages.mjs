// Part of `npm run docs`: generates man/*.1 and docs/commands from the command tree, which is also the source of
// `--help`. Also lists the man pages in package.json, since npm installs only listed pages.
import { build } from 'esbuild';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { formatMarkdown } from '../lib/markdown.mjs';

const top = join(dirname(fileURLToPath(import.meta.url)), '../..');

/** Returns the pages for each output directory, as a map from file name to text. */
export async function renderPages() {
  const dir = mkdtempSync(join(tmpdir(), 'tsetcd-man-'));
  try {
    const outfile = join(dir, 'man.cjs');
    await build({
      stdin: {
        contents: ['src/commands/man.ts', 'src/commands/client-commands.ts', 'scripts/generate/command-reference.mjs']
          .map((file) => `export * from './${file}';`)
          .join(''),
        resolveDir: top,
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
    const { renderManPages, renderCommandReference, clientRootCommand } = createRequire(import.meta.url)(outfile);
    const reference = renderCommandReference();
    for (const [name, text] of reference) reference.set(name, await formatMarkdown(name, text));
    return { man: renderManPages(clientRootCommand), 'docs/commands': reference };
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const pages = await renderPages();
  for (const [dir, files] of Object.entries(pages)) {
    rmSync(join(top, dir), { recursive: true, force: true });
    mkdirSync(join(top, dir));
    for (const [name, text] of files) writeFileSync(join(top, dir, name), text);
  }
  const manifest = join(top, 'package.json');
  const content = JSON.parse(readFileSync(manifest, 'utf8'));
  content.man = [...pages.man.keys()].sort().map((name) => `man/${name}`);
  writeFileSync(manifest, `${JSON.stringify(content, undefined, 2)}\n`);
}
