/**
 * Transcripts: text files of commands and their recorded output.
 *
 *   # A comment says what the next commands show.
 *   verb word word key=value key=(a b c)
 *   ----
 *   the output of the command, up to an empty line
 *
 * DATADRIVEN_RECORD=1 records the output again. Review the resulting diff like any other change.
 */
import { readFileSync, writeFileSync } from 'node:fs';

export interface Command {
  readonly verb: string;
  readonly words: readonly string[];
  readonly options: ReadonlyMap<string, string>;
}

interface Block {
  /** The comments and empty lines before the command, verbatim. */
  readonly before: readonly string[];
  readonly line: string;
  readonly answer: string;
}

interface Parsed {
  readonly blocks: readonly Block[];
  /** The comments after the last command. */
  readonly rest: readonly string[];
}

export interface Played {
  readonly recorded: string;
  readonly played: string;
}

/**
 * Passes each command of a file to `run`, and returns the recorded and the actual transcript. With DATADRIVEN_RECORD,
 * it rewrites the file and returns the actual transcript as both.
 */
export function playTranscript(path: string, run: (command: Command) => string): Played {
  const recorded = readFileSync(path, 'utf8');
  const { blocks, rest } = parse(recorded);
  const out: string[] = [];
  for (const block of blocks) {
    out.push(...block.before, block.line, '----');
    const answer = run(commandIn(block.line)).trimEnd();
    out.push(answer === '' ? 'ok' : answer.replaceAll(/\n\n+/g, '\n'), '');
  }
  out.push(...rest);
  const played = `${out.join('\n').trimEnd()}\n`;
  if (process.env['DATADRIVEN_RECORD'] === undefined) return { recorded, played };
  if (played !== recorded) writeFileSync(path, played);
  return { recorded: played, played };
}

function parse(text: string): Parsed {
  const blocks: Block[] = [];
  let before: string[] = [];
  const lines = text.split('\n');
  for (let i = 0; i < lines.length;) {
    const line = (lines[i++] ?? '').trimEnd();
    if (line === '' || line.startsWith('#')) {
      // Skip the empty line that ends a command's output, since it is added again when the output is written.
      if (line !== '' || before.length > 0) before.push(line);
      continue;
    }
    const answer: string[] = [];
    // A new command has no output section until it is recorded.
    if ((lines[i] ?? '').trimEnd() === '----') {
      for (i++; i < lines.length && lines[i] !== ''; i++) answer.push(lines[i] ?? '');
    }
    blocks.push({ before, line, answer: answer.join('\n') });
    before = [];
  }
  return { blocks, rest: before };
}

function commandIn(line: string): Command {
  const parts = line.match(/[^\s=()]+=\([^)]*\)|\([^)]*\)|\S+/g) ?? [];
  const words: string[] = [];
  const options = new Map<string, string>();
  for (const part of parts.slice(1)) {
    const at = part.indexOf('=');
    if (at > 0) options.set(part.slice(0, at), bare(part.slice(at + 1)));
    else words.push(bare(part));
  }
  return { verb: parts[0] ?? '', words, options };
}

function bare(text: string): string {
  return text.startsWith('(') && text.endsWith(')') ? text.slice(1, -1).trim() : text;
}
