/** `txn --interactive` at a terminal: asks for each line until it is valid. */
import type { RequestOp, TxnRequest } from '../../api/gen/etcdserverpb.ts';
import type { Init } from '../../api/proto-io.ts';
import { equalBytes } from '../../base/bytes.ts';
import type { Invocation } from '../cli/invocation.ts';
import { keysStartingWith } from '../cli/key-choices.ts';
import { type Complete, lineEditor } from '../cli/line-editor.ts';
import { trimLine } from '../cli/words.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { stdout } from '../process/output.ts';
import { quote } from '../text/quote.ts';
import { LineError, parseTypedCompare, parseTypedRequest } from './txn-lines.ts';

/** The exit status of a process that Ctrl-C ended. */
const interruptedExit = 130;

interface Section<T> {
  readonly title: string;
  readonly example: string;
  readonly prompt: string;
  /** What a line may begin with. */
  readonly beginnings: readonly string[];
  /** Matches a line that ends in the beginning of a key, which is its last group. */
  readonly keyAtEnd: RegExp;
  /** @throws LineError */
  parse(line: string, before: readonly T[]): T;
}

const compares = {
  title: 'compares:',
  example: 'value(foo) = bar, or version(foo) > 0',
  prompt: 'if> ',
  beginnings: ['value(', 'version(', 'create(', 'mod(', 'lease('],
  keyAtEnd: /^\s*\w+\(\s*["']?([^\s"')]*)$/,
  parse: parseTypedCompare,
};

const requests = (title: string, prompt: string, example: string): Section<Init<RequestOp>> => ({
  title: `${title} requests (get, put, del):`,
  example,
  prompt,
  beginnings: ['put ', 'get ', 'del '],
  keyAtEnd: /^\s*\w+\s+["']?([^\s"']*)$/,
  parse(line, before) {
    const request = parseTypedRequest(line);
    const key = request.requestPut?.key;
    // The server would refuse the whole transaction, after all lines were typed.
    if (key !== undefined && before.some(({ requestPut }) => requestPut?.key !== undefined && equalBytes(requestPut.key, key)))
      throw new LineError(0, `this section already puts ${quote(key)}`);
    return request;
  },
});

class TxnPrompt {
  readonly #inv: Invocation;
  /** Nobody had a chance to correct a pasted line, so the transaction may lack a condition. */
  #lostPastedLine = false;

  constructor(inv: Invocation) {
    this.#inv = inv;
  }

  async ask(): Promise<Init<TxnRequest>> {
    stdout('An empty line ends each of the three sections. Tab completes keys. Ctrl-C cancels.\n');
    const compare = await this.#section(compares);
    const success = await this.#section(requests('success', 'then> ', 'put foo "new value"'));
    const failure = await this.#section(requests('failure', 'else> ', 'get foo'));
    if (this.#lostPastedLine) {
      lineEditor.discardTypedAhead();
      const answer = await this.#line('A pasted line was rejected. Commit without it? [y/N] ');
      if (!/^y(es)?$/i.test(answer.text.trim())) throw new CommandError(ExitCode.InvalidInput, 'nothing was committed');
    }
    return { compare, success, failure };
  }

  /** @throws CommandError at Ctrl-C and Ctrl-D */
  async #line(prompt: string, complete?: Complete): Promise<{ readonly text: string; readonly pasted: boolean }> {
    const input = await lineEditor.read(prompt, complete);
    if (input.kind === 'line') return input;
    stdout('\n');
    throw new CommandError(input.kind === 'interrupt' ? interruptedExit : ExitCode.InvalidInput, 'canceled: nothing was committed');
  }

  async #section<T>(section: Section<T>): Promise<T[]> {
    stdout(`${section.title}  e.g. ${section.example}\n`);
    const items: T[] = [];
    for (;;) {
      const { text, pasted } = await this.#line(section.prompt, (line) => this.#complete(section, line));
      const line = trimLine(text);
      if (line === '') return items;
      try {
        items.push(section.parse(line, items));
      } catch (error) {
        if (!(error instanceof LineError)) throw error;
        this.#lostPastedLine ||= pasted;
        const indent = ' '.repeat([...line.slice(0, error.at)].length);
        stdout(`  ${line.replaceAll('\t', ' ')}\n  ${indent}^ ${error.message}\n`);
        stdout(`The line was not added; the up arrow brings it back.\n${section.title}  e.g. ${section.example}\n`);
      }
    }
  }

  async #complete<T>({ beginnings, keyAtEnd }: Section<T>, line: string): ReturnType<Complete> {
    const key = keyAtEnd.exec(line)?.[1];
    if (key !== undefined) return { word: key, choices: await keysStartingWith(this.#inv, key) };
    const word = line.trimStart();
    return { word, choices: beginnings.filter((beginning) => beginning.startsWith(word)) };
  }
}

/** Asks for a transaction. @throws CommandError when the user cancels */
export async function promptForTxn(inv: Invocation): Promise<Init<TxnRequest>> {
  // A password is asked for now, and not in the middle of a completion.
  await inv.client();
  try {
    return await new TxnPrompt(inv).ask();
  } finally {
    if (inv.program.shell === undefined) lineEditor.close();
    else lineEditor.release();
  }
}
