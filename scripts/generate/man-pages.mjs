// Part of `npm run docs`: generates man/*.1 and docs/commands from the command tree, which is also the source of
// `--help`. Also lists the man pages in package.json, since npm installs only listed pages.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import '../../test/support/register-type-stripping.mjs';
import { formatMarkdown } from '../lib/markdown.mjs';

const top = join(dirname(fileURLToPath(import.meta.url)), '../..');

/** Returns the pages for each output directory, as a map from file name to text. */
export async function renderPages() {
  // TypeScript can be imported only after the hooks are registered.
  const { clientRootCommand } = await import('../../src/commands/client-commands.ts');
  const { renderManPages } = await import('../../src/commands/man.ts');
  const reference = (await import('./command-reference.mjs')).renderCommandReference();
  for (const [name, text] of reference) reference.set(name, await formatMarkdown(name, text));
  return { man: renderManPages(clientRootCommand), 'docs/commands': reference };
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
