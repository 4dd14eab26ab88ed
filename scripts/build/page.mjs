// Builds the web console's page as one HTML string with inlined scripts and styles, so that it loads no other
// resources.
import { build } from 'esbuild';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const folder = join(dirname(fileURLToPath(import.meta.url)), '../../src/console/page');

let page;

async function makePage() {
  const { outputFiles, metafile } = await build({
    entryPoints: ['first.ts', 'main.tsx', 'plotter.ts', 'editor.ts', 'yaml-worker.ts', 'style.css'].map((name) =>
      join(folder, name),
    ),
    outdir: folder,
    absWorkingDir: join(folder, '../../..'),
    bundle: true,
    minify: true,
    write: false,
    metafile: true,
    format: 'iife',
    target: ['es2022', 'chrome109', 'firefox115', 'safari16'],
    jsx: 'automatic',
    jsxImportSource: 'preact',
    legalComments: 'none',
    charset: 'utf8',
    logLevel: 'warning',
  });
  const text = (end) => outputFiles.find((file) => file.path.endsWith(end)).text.trim();
  const html = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width,initial-scale=1">
<link rel="icon" href="data:,">
<title>tsetcd</title>
<script>${text('first.js')}</script>
<style>${text('.css')}</style>
</head>
<body><script>${text('main.js')}</script>
<script type="text/plain" id="plotter">${text('plotter.js')}</script>
<script type="text/plain" id="editor">${text('editor.js')}</script>
<script type="text/plain" id="yaml">${text('yaml-worker.js')}</script></body>
</html>
`;
  return { html, inputs: Object.keys(metafile.inputs) };
}

/** The page's HTML, for bundles that keep it in a separate file. */
export async function pageText() {
  page ??= makePage();
  return (await page).html;
}

/** An esbuild plugin that lets a bundle import `page.html`. `used` is called with each source file of the page. */
export function pagePlugin(used) {
  return {
    name: 'page',
    setup(b) {
      b.onResolve({ filter: /\/page\.html$/ }, () => ({ path: 'page.html', namespace: 'page' }));
      b.onLoad({ filter: /.*/, namespace: 'page' }, async () => {
        page ??= makePage();
        const { html, inputs } = await page;
        for (const file of inputs) used(file);
        return { contents: html, loader: 'text' };
      });
    },
  };
}
