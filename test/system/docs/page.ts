/** Extracts the code blocks of a documentation page. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { repoRoot } from '../../support/member.ts';

export interface Block {
  /** The block's first line number, counted from 1. */
  readonly line: number;
  /** The language tag of the code fence, or `sh` for an indented block. */
  readonly language: string;
  readonly lines: readonly string[];
}

/** The pages whose examples are run. Runbooks have their own tests, and `api` and `commands` are generated. */
export const pages: readonly string[] = [
  'README.md',
  ...['tutorials', 'guides', 'reference', 'internals'].flatMap((part) =>
    readdirSync(join(repoRoot, 'docs', part))
      .filter((f) => f.endsWith('.md'))
      .map((f) => `docs/${part}/${f}`),
  ),
];

export function readCodeBlocks(page: string): Block[] {
  const blocks: { line: number; language: string; lines: string[] }[] = [];
  let fenced = false;
  let indented = false;
  let blank = true;
  for (const [at, text] of readFileSync(join(repoRoot, page), 'utf8').split('\n').entries()) {
    const fence = /^\s*```(\w*)/.exec(text);
    if (fence !== null) {
      fenced = !fenced;
      if (fenced) blocks.push({ line: at + 2, language: fence[1] === '' ? 'sh' : (fence[1] ?? ''), lines: [] });
    } else if (fenced) blocks.at(-1)?.lines.push(text);
    else if (/^ {4}/.test(text) && (indented || blank)) {
      if (!indented) blocks.push({ line: at + 1, language: 'sh', lines: [] });
      blocks.at(-1)?.lines.push(text.slice(4));
      indented = true;
    } else {
      indented = false;
      blank = text.trim() === '';
    }
  }
  return blocks;
}
