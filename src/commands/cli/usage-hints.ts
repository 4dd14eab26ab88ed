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
  if (message.startsWith('bad member ID arg'))
    return 'name a member by its ID, which is the first column of `member list`';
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
