/** Recognises common mistakes in a command line that was refused. */

/** The hint for a message of the flag parser or of a command; undefined if there is none. */
export function usageHint(
  message: string,
  { command, args }: { readonly command: string; readonly args: readonly string[] },
): string | undefined {
  const address = args.find((arg) => /^(https?:\/\/\S+|[\w.-]+:\d{4,5}),?$/.test(arg));
  if (/^invalid argument ".*" for "--prefix" flag/.test(message))
    return `--prefix takes no value: write \`${command} PREFIX --prefix\``;
  if (
    /^unknown flag: --(recursive|recurse|all)$|^unknown shorthand flag: '[rRp]' in -([rR]f?|p|prefix)$/.test(message) &&
    /^(get|del|watch)$/.test(command)
  )
    return `for all keys below a prefix, write \`${command} PREFIX --prefix\``;
  if (/^unknown flag: --(json|yaml|output|format)$|^unknown shorthand flag: 'o' in -o(=?(json|yaml))?$/.test(message))
    return `choose the output format with -w, as in \`-w ${message.endsWith('yaml') ? 'yaml' : 'json'}\``;
  if (message === 'unknown flag: --share-lease') return 'use --include-leased';
  if (message.startsWith('unknown shorthand flag') && command === 'put')
    return 'a value that begins with a dash needs -- before it: `put KEY -- -1`';
  if (/^unknown shorthand flag: .* in -[a-z-]{4,}(=|$)/.test(message)) return 'long flags begin with two dashes';
  if (address !== undefined && /argument|arg\(s\)/.test(message))
    return `is ${address} an endpoint? Separate endpoints with commas and no spaces: --endpoints=A,B`;
  if (message.startsWith('too many arguments, only accept one'))
    return 'put a prefix with spaces in quotes, and leave out any *, which the shell replaces with file names';
  if (/^(del|get) command needs one argument/.test(message) && args.length === 0)
    return `name a key, or a prefix with \`${command} PREFIX --prefix\`; the prefix '' means all keys`;
  if (message.startsWith('del command needs one argument'))
    return 'del takes one key or one prefix; put a key with spaces or * in quotes';
  return undefined;
}

type NameKind = 'command' | 'clientFlag' | 'serverFlag';

/** The commands and flags of older etcd versions, separated by spaces, and what to use instead. */
const formerNames: Readonly<Record<NameKind, readonly (readonly [names: string, advice: string])[]>> = {
  command: [
    ['cluster-health', 'use `endpoint health --cluster`'],
    ['mk', 'use `put KEY VALUE --if-rev=0`'],
    ['update', 'use `put KEY VALUE`'],
    ['mkdir setdir updatedir', 'a prefix needs no directory, so use `put PREFIX/KEY VALUE`'],
    ['rmdir', 'use `del PREFIX/ --prefix`'],
    ['exec-watch', 'use `watch KEY -- COMMAND`'],
  ],
  clientFlag: [
    ['--ca-file', 'use --cacert'],
    ['--cert-file', 'use --cert'],
    ['--key-file', 'use --key'],
    ['--peers --endpoint -C', 'use --endpoints'],
    ['--username -u', 'use --user'],
    ['-D', 'use --discovery-srv'],
    ['--timeout --total-timeout', 'use --dial-timeout or --command-timeout'],
    ['--no-sync', 'leave it out, since only the given endpoints are used'],
    ['--quorum', 'leave it out, since reads are linearizable by default'],
    ['--forever', 'leave it out, since `watch` runs until it is interrupted'],
    ['--after-index', 'use --rev with the next revision'],
    ['--swap-with-index --with-index', 'use --if-rev'],
    ['--swap-with-value --with-value', 'use `txn` to compare a value'],
  ],
  serverFlag: [
    ['--enable-v2 --experimental-enable-v2v3', 'leave it out, since etcd 3.6 removed the v2 API'],
    ['--ca-file', 'use --trusted-ca-file with --client-cert-auth'],
    ['--peer-ca-file', 'use --peer-trusted-ca-file with --peer-client-cert-auth'],
    ['--bind-addr', 'use --listen-client-urls'],
    ['--peer-bind-addr', 'use --listen-peer-urls'],
    ['--peer-addr', 'use --initial-advertise-peer-urls'],
    ['--peers --peers-file', 'use --initial-cluster'],
    ['--discovery', 'use --discovery-endpoints with --discovery-token'],
    ['--debug --log-package-levels', 'use --log-level'],
    ['--proxy', 'use `tsetcd grpc-proxy start` or `tsetcd gateway start`'],
  ],
};

/** @param name  a flag has its dashes */
export function explainFormerName(kind: NameKind, name: string): string | undefined {
  const [, advice] = formerNames[kind].find(([names]) => names.split(' ').includes(name)) ?? [];
  return advice && `${name} is from an older etcd: ${advice}`;
}
