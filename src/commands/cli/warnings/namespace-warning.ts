/** Decides whether a command must warn that it does not apply `--namespace`. A new command warns until it is listed. */
import { quoteShellWord } from '../../../base/text/shell-word.ts';

/** The commands, or groups of commands, that apply the namespace or pass it on. */
const applying =
  'apply,backup show,check,context add,context show,copy,del,diff,du,edit,elect,exec,export,find,get,grpc-proxy,history,import,lease timetolive,lock,put,register,rename,render,rollback,shell,tree,txn,undelete,wait,watch';
/** These read or change keys outside the namespace, so they also warn of one that comes from a variable or context. */
const clusterWide =
  'backup fetch,backup restore,backup run,compaction,endpoint hashkv,lease list,snapshot restore,snapshot save';

export interface NamespaceUse {
  /** The command's words, without the program's name. */
  readonly command: string;
  readonly args: readonly string[];
  readonly namespace: string;
  /** Whether the flag is on this command line, and not inherited from a variable, context or shell. */
  readonly isExplicit: boolean;
  readonly hasFlag: (name: string) => boolean;
}

export function describeIgnoredNamespace({
  command,
  args,
  namespace,
  isExplicit,
  hasFlag,
}: NamespaceUse): string | undefined {
  const isIn = (list: string): boolean => list.split(',').some((name) => `${command} `.startsWith(`${name} `));
  const ignored = `--namespace does not apply to \`${command}\``;
  /** The form with the namespace in each key, unless the user has already written it. */
  const advise = (words: readonly string[], keys: readonly string[], flags: readonly string[] = []): string => {
    const line = [...words, ...keys.map((key) => namespace + key), ...flags].map((word) => quoteShellWord(word));
    return keys.every((key) => key.startsWith(namespace))
      ? ''
      : `; to stay in the namespace, use \`${command} ${line.join(' ')}\``;
  };
  if (isIn('role grant-permission,role revoke-permission')) {
    const keyAt = command === 'role grant-permission' ? 2 : 1;
    // From a key onwards would reach beyond the namespace.
    const form = hasFlag('from-key')
      ? advise(args.slice(0, keyAt), [''], ['--prefix'])
      : advise(args.slice(0, keyAt), args.slice(keyAt), hasFlag('prefix') ? ['--prefix'] : []);
    return `${ignored}, which takes full key names${form}`;
  }
  if (command === 'diff' && hasFlag('other-endpoints')) {
    const [prefix = '', other = prefix] = args;
    return `--namespace does not apply to the cluster of --other-endpoints${advise([prefix], [other])}`;
  }
  if (command === 'make-mirror')
    return '--namespace does not apply to the destination, where only --dest-prefix adds a prefix to the keys';
  if (command === 'ui')
    return `${ignored}, which serves all keys that its user may read; to limit it, give a --user with permissions only for ${quoteShellWord(namespace)}`;
  if (command === 'top')
    return '--namespace applies only to the keys that `top` lists; the load is that of the whole cluster';
  if (isIn(clusterWide)) return `${ignored}, which covers the whole cluster`;
  return isExplicit && !isIn(applying) ? ignored : undefined;
}
