// Tests how programs are found and started on Windows. `test/system/platforms` starts real programs under Wine.
import { expect, it } from 'vitest';
import { shellHints, type SpawnArguments, windowsProgramCommand } from '../../../../src/host/platform/commands.ts';

const files = ['C:\\a\\both.exe', 'C:\\a\\both.cmd', 'C:\\a\\npm', 'C:\\b c\\npm.cmd', 'C:\\a\\v1.2.exe', 'here.exe'];
const env = { PATH: '.;;C:\\a;"C:\\b c"' };
const commandFor = (...words: string[]): SpawnArguments => windowsProgramCommand(words, env, (p) => files.includes(p));
const lineFor = (...args: string[]): string | undefined => commandFor('npm', ...args).args.at(-1);

it.each([
  ['both', 'C:\\a\\both.exe'],
  ['both.exe', 'C:\\a\\both.exe'],
  ['v1.2', 'C:\\a\\v1.2.exe'],
  ['./here', 'here.exe'],
])('on Windows, %s resolves to %s and gets its arguments unchanged', (name, file) => {
  expect(commandFor(name, 'a&b')).toEqual({ file, args: ['a&b'], options: { env } });
});

it.each(['missing', 'here', ''])(
  'on Windows, the command "%s" is not found, as the working directory is not searched',
  (name) => {
    expect(() => commandFor(name)).toThrow(expect.objectContaining({ code: 'ENOENT' }));
  },
);

it('on Windows, a batch file runs through cmd.exe, and a file without an extension is skipped', () => {
  expect(commandFor('npm', 'run', 'a b', '')).toMatchObject({
    args: ['/d', '/v:off', '/s', '/c', '""C:\\b c\\npm.cmd" run "a b" """'],
    options: { windowsVerbatimArguments: true },
  });
});

it.each([
  ['a&b|c>d^', '"a&b|c>d^"'],
  ['say "x" & y', '"say ""x"" & y"'],
  ['a dir\\', '"a dir\\\\"'],
  ['a\\b \\"', '"a\\b \\\\"""'],
])('the batch file argument %s is quoted so that cmd.exe does not interpret it', (word, quoted) => {
  expect(lineFor(word)).toBe(`""C:\\b c\\npm.cmd" ${quoted}"`);
});

it('a batch file argument is escaped so that cmd.exe expands no variables', () => {
  expect(lineFor('%PATH%')).toContain('"%PERCENT_SIGN%PATH%PERCENT_SIGN%"');
  expect(commandFor('npm', '%PATH%').options.env).toEqual({ ...env, PERCENT_SIGN: '%' });
});

it('a batch file argument with a line break is rejected', () => {
  expect(() => lineFor('a\nb')).toThrow(expect.objectContaining({ code: 'EINVAL' }));
});

it('shellHints uses PowerShell syntax on Windows', () => {
  const shell = shellHints(true);
  expect([
    shell.setVariable('A', 'h:1,h:2'),
    shell.kill(7),
    shell.run('.\\bin\\tsetcd'),
    shell.run('.\\a\\t.exe'),
  ]).toEqual(["$env:A = 'h:1,h:2'", 'taskkill /F /PID 7', 'node .\\bin\\tsetcd', '.\\a\\t.exe']);
});
