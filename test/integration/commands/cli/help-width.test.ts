import { expect, it, onTestFinished } from 'vitest';
import { clientRootCommand } from '../../../../src/commands/client-commands.ts';
import { etcdutlRootCommand } from '../../../../src/commands/util-commands.ts';
import { runCli } from '../../../support/command-line.ts';

const listPaths = ({ commands = [] }, path: string[]): string[][] => [
  path,
  ...commands.flatMap((child) => listPaths(child, [...path, child.name])),
];

function setColumns(columns: number): void {
  const before = process.stdout.columns;
  process.stdout.columns = columns;
  onTestFinished(() => void (process.stdout.columns = before));
}

it.each([60, 80])('all help fits %i columns, apart from single words, and loses nothing', async (columns) => {
  setColumns(columns);
  const splitWords = (text: string) => text.split(/\s+/).filter((word) => word !== '\\' && word !== '#');
  for (const words of [
    ...listPaths(clientRootCommand, ['help']),
    ...listPaths(etcdutlRootCommand, ['util', 'help']),
    ['options'],
    ['help', 'exit-codes'],
  ]) {
    const { stdout } = await runCli(words, { terminal: true });
    const isOneWord = (line: string) => /^ *('[^']*'|"[^"]*"|\S)+( \\)?$/.test(line);
    expect(stdout.split('\n').filter((line) => line.length > columns && (columns === 80 || !isOneWord(line)))).toEqual(
      [],
    );
    expect(splitWords(stdout)).toEqual(splitWords((await runCli(words)).stdout));
  }
});

it("help under the name etcdctl ignores the terminal's width", async () => {
  setColumns(60);
  const help = async (terminal: boolean) => (await runCli(['get', '--help'], { program: 'etcdctl', terminal })).stdout;
  expect(await help(true)).toBe(await help(false));
});
