/** What `tsetcd server` prints after an invalid flag, instead of etcd's usage text. */
import { editDistance } from '../../base/text/edit-distance.ts';
import { serverFlagTable } from '../../server/config/flag-table.ts';
import { explainFormerName } from '../cli/errors/usage-hints.ts';

/** @param message  the error, in the words of Go's flag package */
export function adviseOnFlagError(program: string, message: string): string {
  const name = /^flag provided but not defined: -(.+)$/.exec(message)?.[1];
  const similar = name === undefined ? [] : findSimilarFlags(name);
  const hint =
    explainFormerName('serverFlag', `--${name}`) ??
    (similar.length === 0 ? undefined : `did you mean ${similar.join(' or ')}?`);
  return `${hint === undefined ? '' : `hint: ${hint}\n`}Run '${program} --help' for usage.`;
}

function findSimilarFlags(typed: string): string[] {
  if (/^(p|port|host|bind|listen|addr|address)$/.test(typed))
    return ['--listen-client-urls=http://HOST:PORT --advertise-client-urls=http://HOST:PORT'];
  return serverFlagTable
    .filter(
      ({ name, kind }) =>
        kind !== 'ignored' &&
        (editDistance(typed, name) <= 2 || name.startsWith(typed) || typed === `experimental-${name}`),
    )
    .map(({ name }) => `--${name}`);
}
