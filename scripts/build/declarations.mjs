// Writes type declarations for the package's entry points and only the files that they import.
import { execFileSync } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { top } from '../lib/project.mjs';

export function writeDeclarations(out) {
  const compiler = join(top, 'node_modules/typescript-native/bin/tsc');
  execFileSync(process.execPath, [compiler, '-p', join(top, 'tsconfig.build.json'), '--outDir', out], {
    stdio: 'inherit',
  });
  const reached = new Set();
  const visit = (file) => {
    if (reached.has(file)) return;
    reached.add(file);
    // tsc keeps `.ts` extensions in import paths, which a project without `allowImportingTsExtensions` may reject.
    const text = readFileSync(file, 'utf8').replace(
      /(\bfrom |\bimport\()(['"])(\.\.?\/[^'"]+)\.ts\2/g,
      (_all, before, quote, path) => {
        visit(join(dirname(file), `${path}.d.ts`));
        return `${before}${quote}${path}.js${quote}`;
      },
    );
    writeFileSync(file, text);
  };
  for (const entry of ['client/index.d.ts', 'server/embed.d.ts', 'testing/index.d.ts']) visit(join(out, entry));
  for (const name of readdirSync(out, { recursive: true, encoding: 'utf8' }))
    if (name.endsWith('.d.ts') && !reached.has(join(out, name))) rmSync(join(out, name));
  // A second copy for CommonJS projects, since TypeScript takes a declaration file's module format from the nearest
  // package.json.
  for (const name of readdirSync(out)) cpSync(join(out, name), join(out, 'cjs', name), { recursive: true });
  writeFileSync(join(out, 'cjs/package.json'), '{ "type": "commonjs" }\n');
}
