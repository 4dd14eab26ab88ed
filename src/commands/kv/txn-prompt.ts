/** `txn --interactive` on a terminal: prompts for each line until it is valid. */
import type { RequestOp, TxnRequest } from '../../api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { equalBytes } from '../../base/bytes.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { fetchKeyCompletions } from '../cli/terminal/key-completion.ts';
import { type LineCompleter, lineEditor } from '../cli/terminal/line-editor.ts';
import { trimGoWhitespace, isReadAsFlag, type PartialLine } from '../cli/terminal/words.ts';
import { canceledError, CommandError, ExitCode } from '../process/exit.ts';
import { writeStdout } from '../process/output.ts';
import { quote } from '../../base/text/quote.ts';
import {
  TxnLineError,
  parseInteractiveCompare,
  parseInteractiveRequestOp,
  findComparedKey,
  findRequestKey,
} from './txn-lines.ts';
import { displayWidth } from '../../base/text/display-width.ts';
import { describeRangeWithCount, isRange } from './txn-preview.ts';

interface Section<T> {
  readonly title: string;
  readonly example: string;
  readonly prompt: string;
  /** The texts with which a line can begin, for completion. */
  readonly beginnings: readonly string[];
  /** Finds the partial key with which a text ends. */
  findKey(text: string): PartialLine | undefined;
  /** @throws TxnLineError */
  parse(line: string, before: readonly T[]): T;
}

const compareSection = {
  title: 'compares:',
  example: 'value(foo) = bar, or version(foo) > 0',
  prompt: 'if> ',
  beginnings: ['value(', 'version(', 'create(', 'mod(', 'lease('],
  findKey: findComparedKey,
  parse: parseInteractiveCompare,
};

const requestSection = (title: string, prompt: string, example: string): Section<MessageInit<RequestOp>> => ({
  title: `${title} requests (get, put, del):`,
  example,
  prompt,
  beginnings: ['put ', 'get ', 'del '],
  findKey: findRequestKey,
  parse(line, before) {
    const request = parseInteractiveRequestOp(line);
    const key = request.requestPut?.key;
    // Reject a second put of the same key now. The server would reject the whole transaction, but only after all lines
    // were typed.
    if (
      key !== undefined &&
      before.some(({ requestPut }) => requestPut?.key !== undefined && equalBytes(requestPut.key, key))
    )
      throw new TxnLineError(0, `this section already puts ${quote(key)}`);
    return request;
  },
});

class TxnPrompt {
  readonly #inv: CommandInvocation;
  /** Whether a line was rejected, so that the transaction may lack a condition. */
  #hasRejected = false;

  constructor(inv: CommandInvocation) {
    this.#inv = inv;
  }

  async prompt(): Promise<MessageInit<TxnRequest>> {
    writeStdout('An empty line ends each section. Tab completes keys. Ctrl-C cancels.\n');
    const compare = await this.#section(compareSection);
    const success = await this.#section(
      requestSection('success', 'then> ', 'put foo "new value"'),
      this.#announceRange,
    );
    const failure = await this.#section(requestSection('failure', 'else> ', 'get foo'), this.#announceRange);
    if (this.#hasRejected)
      await this.#confirm(`${compare.length} if, ${success.length} then and ${failure.length} else`);
    return { compare, success, failure };
  }

  /** @throws CommandError unless the user agrees after the question has appeared */
  async #confirm(counts: string): Promise<void> {
    await lineEditor.discardTypedAhead();
    const answer = await this.#line(`A line was rejected. Commit the accepted lines (${counts})? [y/N] `);
    if (/^y(es)?$/i.test(answer.trim())) return;
    await lineEditor.discardTypedAhead();
    throw new CommandError(ExitCode.InvalidInput, 'nothing was committed');
  }

  /** @throws CommandError at Ctrl-C and Ctrl-D */
  async #line(prompt: string, complete?: LineCompleter): Promise<string> {
    const input = await lineEditor.read(prompt, complete);
    if (input.kind === 'line') return input.text;
    writeStdout('\n');
    const text = 'canceled: nothing was committed';
    throw input.kind === 'interrupt' ? canceledError(text) : new CommandError(ExitCode.InvalidInput, text);
  }

  async #section<T>(section: Section<T>, onAdded?: (item: T) => Promise<void>): Promise<T[]> {
    writeStdout(`${section.title}  e.g. ${section.example}\n`);
    const items: T[] = [];
    for (;;) {
      const text = await this.#line(section.prompt, (line) => this.#complete(section, line));
      const line = trimGoWhitespace(text);
      if (line === '') return items;
      if (line.startsWith('#')) continue;
      try {
        const item = section.parse(line, items);
        items.push(item);
        await onAdded?.(item);
      } catch (error) {
        if (!(error instanceof TxnLineError)) throw error;
        this.#hasRejected = true;
        const indent = ' '.repeat(displayWidth(line.slice(0, error.at)));
        writeStdout(`  ${line.replaceAll('\t', ' ')}\n  ${indent}^ ${error.message}\n`);
        writeStdout(
          `The line was not added; the up arrow brings it back.\n${section.title}  e.g. ${section.example}\n`,
        );
      }
    }
  }

  async #complete<T>(section: Section<T>, text: string): ReturnType<LineCompleter> {
    const found = section.findKey(text);
    if (found === undefined) {
      const word = text.trimStart();
      const choices = section.beginnings.filter((beginning) => beginning.startsWith(word));
      return { at: text.length - word.length, word, choices, kind: 'syntax' };
    }
    const [before, word] = [found.words.slice(0, -1), found.words.at(-1) ?? ''];
    // A comparison has no words before its key, and no flags.
    const choices = (await fetchKeyCompletions(this.#inv, word)).filter(
      (key) => before.length === 0 || !isReadAsFlag(key, before),
    );
    return { at: found.lastAt, word, choices, kind: 'argument' };
  }

  /** A range may have more keys than the user expects. */
  readonly #announceRange = async ({ requestDeleteRange: range }: MessageInit<RequestOp>): Promise<void> => {
    if (range !== undefined && isRange(range))
      writeStdout(
        `This deletes a range: ${await describeRangeWithCount(this.#inv, range)}.\nCtrl-C cancels the transaction.\n`,
      );
  };
}

/** Asks for a transaction. @throws CommandError when the user cancels */
export async function promptForTxn(inv: CommandInvocation): Promise<MessageInit<TxnRequest>> {
  // Prompt for the password now rather than in the middle of a completion.
  await inv.client();
  try {
    return await new TxnPrompt(inv).prompt();
  } finally {
    if (inv.program.shell === undefined) lineEditor.close();
    else lineEditor.release();
  }
}
