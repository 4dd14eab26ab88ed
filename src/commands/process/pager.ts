/** Shows long tables in a pager, if standard output is a terminal. */
import { escapeTextForTerminal } from '../../base/text/quote.ts';
import { defaultPager, isCommandNotFoundStatus, shellCommand } from '../../host/platform/commands.ts';
import { isTerminal, requireOwnProcess } from './caller.ts';
import { writeStdout } from './output.ts';

export interface PagerOptions {
  readonly env: NodeJS.ProcessEnv;
  /** Whether a pager may be used. False with `--no-pager`, and when invoked as etcdctl or etcdutl. */
  readonly wanted: boolean;
}

/** The command of the pager; undefined for none. An empty PAGER disables it. */
export function resolvePagerCommand({ env, wanted }: PagerOptions): string | undefined {
  if (!wanted || !isTerminal(1) || env['TERM'] === 'dumb') return undefined;
  const { PAGER: pager = defaultPager } = env;
  return pager.trim() === '' || pager.trim() === 'cat' ? undefined : pager;
}

/** Prints a text, in the pager if there is one and the text is longer than the screen. */
export function printWithPager(text: string, pager: string | undefined, env: NodeJS.ProcessEnv): void {
  if (pager !== undefined) requireOwnProcess();
  const rows = process.stdout.rows ?? 24;
  if (pager === undefined || text.split('\n').length <= rows) return writeStdout(text);
  const { spawnSync } = process.getBuiltinModule('node:child_process');
  // The same options for less as in git: keep the text on the screen afterwards, and cut long
  // lines.
  const { file, args, options } = shellCommand(pager, { LESS: 'FRSX', LV: '-c', ...env });
  const { status, error } = spawnSync(file, args, {
    ...options,
    input: escapeTextForTerminal(text),
    stdio: ['pipe', 'inherit', 'inherit'],
  });
  if (isCommandNotFoundStatus(status) || (error as NodeJS.ErrnoException | undefined)?.code === 'ENOENT')
    writeStdout(text);
}
