/** Decides whether a command must warn that it does not apply `--namespace`. */
import { quoteShellWord } from '../../../base/text/shell-word.ts';
import type { NamespaceUse } from '../command-tree.ts';
import type { SettingSource } from '../connection/connection-settings.ts';
import { type CommandPath, findTrait, formatCommandPath } from '../spec.ts';

export function describeIgnoredNamespace(path: CommandPath, use: Omit<NamespaceUse, 'command'>): string | undefined {
  const command = formatCommandPath('', path).trim();
  const declared = findTrait(path, 'namespace');
  if (typeof declared === 'function') return declared({ ...use, command });
  const ignored = `--namespace does not apply to \`${command}\``;
  if (declared === 'cluster-wide' || declared === 'whole-store') return `${ignored}, which covers the whole cluster`;
  return use.isExplicit && declared !== 'applied' ? ignored : undefined;
}

/** Suggests the command line with the namespace in each key, unless the user has already written that. */
export function adviseFullKeys(
  { command, namespace }: NamespaceUse,
  words: readonly string[],
  keys: readonly string[],
): string {
  if (keys.every((key) => key.startsWith(namespace))) return '';
  const line = [...words, ...keys.map((key) => namespace + key)].map((word) => quoteShellWord(word));
  return `; to stay in the namespace, use \`${command} ${line.join(' ')}\``;
}

/** How to run a command without its namespace. A flag would conflict with the variable. */
export const adviseNoNamespace = (source: SettingSource | undefined): string =>
  source === 'variable' ? 'unset ETCDCTL_NAMESPACE' : "pass --namespace '*'";
