// Crosses an administrator's ordinary changes with the programs that run meanwhile. With TSETCD_PROGRAM, it also prints
// each cell in which a program of that build does not continue.
// @module-tag first
import { expect, it } from 'vitest';
import { runChanges } from '../../support/recovery/change-table.ts';

it.concurrent.each(['simple', 'jwt'] as const)(
  'every program continues through each change, or ends with a true error, with %s tokens',
  { timeout: 600_000 },
  async (tokens) => {
    const stopped = (await runChanges(tokens)).filter(({ verdict }) => verdict !== 'continued');
    if (process.env['TSETCD_PROGRAM'] !== undefined) console.log(tokens, stopped);
    expect(stopped.filter(({ verdict }) => verdict === 'failed')).toEqual([]);
  },
);
