/** Errors name flags. A member with a configuration file ignores flags, so it also says what to change in the file. */
import type { LogFields } from '../../base/log.ts';
import { serverFlagTable } from './flag-table.ts';

/** A command other than the server's, up to the end of its clause. Its flags are not the member's. */
const otherCommand = /\b(?:tsetcd (?:cluster|member|snapshot|backup|util)|etcdctl|etcdutl) .*?(?=[.,;:)](?: |$)|$)/g;

/** Log fields with the file, and its keys for the flags that the error names. Empty without a file. */
export function adviseOnConfigFile(error: unknown, path: string | undefined): LogFields {
  if (path === undefined || !(error instanceof Error)) return {};
  const keys = [...new Set(error.message.replace(otherCommand, '').match(/--[a-z][a-z\d-]*/g))].flatMap(
    (flag) => serverFlagTable.find(({ name }) => flag === `--${name}`)?.key ?? [],
  );
  const advice = `this member ignores flags: make the change in ${path}, with the keys ${keys.join(', ')}`;
  return { 'config-file': path, ...(keys.length === 0 ? {} : { advice }) };
}
