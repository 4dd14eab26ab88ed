/** Errors name flags. A member with a configuration file ignores flags, so it also says what to change in the file. */
import type { LogFields } from '../../base/log.ts';
import { serverFlagTable } from './flag-table.ts';

/** Log fields with the file, and its keys for the flags that the error names. Empty without a file. */
export function adviseOnConfigFile(error: unknown, path: string | undefined): LogFields {
  if (path === undefined || !(error instanceof Error)) return {};
  const keys = [...new Set(error.message.match(/--[a-z][a-z\d-]*/g))].flatMap(
    (flag) => serverFlagTable.find(({ name }) => flag === `--${name}`)?.key ?? [],
  );
  const advice = `this member ignores flags: make the change in ${path}, with the keys ${keys.join(', ')}`;
  return { 'config-file': path, ...(keys.length === 0 ? {} : { advice }) };
}
