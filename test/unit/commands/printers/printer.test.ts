// Tests the error for an output format that a response does not support.
import { afterEach, expect, it } from 'vitest';
import { makePrinter } from '../../../../src/commands/printers/printer.ts';

const wasTerminal = process.stderr.isTTY;
afterEach(() => {
  process.stderr.isTTY = wasTerminal;
});

it('the error for an unsupported -w table suggests -w grid only on a terminal', async () => {
  const table = await makePrinter('table', { hex: false, valueOnly: false, utf8: false, page: () => undefined }, true);
  const refused = 'table not supported as output format';
  process.stderr.isTTY = false;
  expect(() => table.range({ header: undefined, more: false, count: 0 })).toThrow(new RegExp(`^${refused}$`));
  process.stderr.isTTY = true;
  const { range } = await makePrinter('table', table.options, true);
  expect(() => range({ header: undefined, more: false, count: 0 })).toThrow(new RegExp(`^${refused}: -w grid`));
});
