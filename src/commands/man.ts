/**
 * Creates a manual page for each command. Date and version are those of the release, so that pages
 * change only with their content.
 */
import { featureGates, serverFlagTable } from '../server/config/flag-table.ts';
import { serverHelpExamples } from '../server/config/usage.ts';
import { envVariableForFlag } from './cli/flags/environment.ts';
import { allGlobalFlags } from './cli/flags/globals.ts';
import { exitCodeMeanings, formatPlaceholder } from './cli/help.ts';
import type { CommandSpec, FlagSpec } from './cli/spec.ts';
import { etcdutlGlobalFlags, etcdutlRootCommand } from './util-commands.ts';
import { releaseVersion } from '../base/release.ts';

/** Escapes text for roff. */
function escapeRoff(text: string): string {
  return text
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replace(/^([.'])/gm, '\\&$1')
    // groff reads the page as Latin-1, so other characters are written by their code.
    .replace(/[^\0-\x7f]/gu, (c) => `\\[u${(c.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0')}]`);
}

/** Formats prose; words in backquotes become bold. */
function formatProse(text: string): string {
  return escapeRoff(text).replace(/`([^`]+)`/g, '\\fB$1\\fR');
}

function flagItem(flag: FlagSpec, variable: boolean): string {
  const value = flag.type === 'bool' ? '' : `=\\fI${escapeRoff(formatPlaceholder(flag))}\\fR`;
  const short = flag.short === undefined ? '' : `\\fB\\-${flag.short}\\fR, `;
  const notes = [];
  if (flag.default !== undefined && flag.default !== 'false') notes.push(`Default: ${escapeRoff(flag.default)}.`);
  if (variable) notes.push(`Environment: ${escapeRoff(envVariableForFlag(flag.name))}.`);
  return `.TP\n${short}\\fB\\-\\-${escapeRoff(flag.name)}\\fR${value}\n${formatProse(sentence(flag.usage))}${notes.map((n) => `\n${n}`).join('')}\n`;
}

/** Capitalizes the text, and ends it with a period. */
export function sentence(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}${/[.!?]$/.test(text) ? '' : '.'}`;
}

interface ManPageCommand {
  /** The command's name, such as `tsetcd lease grant`. */
  readonly words: readonly string[];
  readonly spec: CommandSpec;
  readonly parent: CommandSpec | undefined;
}

const manPageName = (words: readonly string[]): string => words.join('-');

function renderManPage(
  { words, spec, parent }: ManPageCommand,
  globals: readonly FlagSpec[],
  others: readonly string[],
): string {
  const name = manPageName(words);
  const children = (spec.commands ?? []).filter((c) => c.hidden !== true);
  const synopsis = spec.commands === undefined ? `${spec.args ?? ''} [flags]`.trim() : '<command> [flags]';
  const out = [
    `.TH "${escapeRoff(name.toUpperCase())}" "1" "" "tsetcd ${releaseVersion}" "tsetcd manual"\n`,
    `.SH NAME\n${escapeRoff(name)} \\- ${escapeRoff(spec.summary.replace(/\.$/, ''))}\n`,
    `.SH SYNOPSIS\n\\fB${escapeRoff(words.join(' '))}\\fR ${escapeRoff(synopsis)}\n`,
    `.SH DESCRIPTION\n${(spec.about ?? [sentence(spec.summary)]).map((p) => `${formatProse(p)}\n`).join('.PP\n')}`,
  ];
  if (children.length > 0)
    out.push(
      `.SH COMMANDS\n${children.map((c) => `.TP\n\\fB${escapeRoff(c.name)}\\fR\n${formatProse(sentence(c.summary))}\n`).join('')}`,
    );
  const flags = [...(spec.flags ?? []), ...(spec.persistentFlags ?? []), ...(parent?.persistentFlags ?? [])];
  if (flags.length > 0)
    out.push(`.SH OPTIONS\n${flags.map((f) => flagItem(f, (parent?.persistentFlags ?? []).includes(f))).join('')}`);
  if (words.length === 1 || (words.length === 2 && words[1] === 'util'))
    out.push(
      `.SH GLOBAL OPTIONS\n${globals.map((f) => flagItem(f, globals === etcdutlGlobalFlags || f.tsetcdOnly === true ? false : true)).join('')}`,
    );
  if (spec.examples !== undefined) {
    const program = words[0] ?? '';
    const examples = spec.examples.map(
      (e) =>
        `.PP\n${formatProse(sentence(e.about))}\n.PP\n.RS 4\n.nf\n${escapeRoff(`$ ${program} ${e.command}`)}\n.fi\n.RE\n`,
    );
    out.push(`.SH EXAMPLES\n${examples.join('').replace(/^\.PP\n/, '')}`);
  }
  if (words.length === 1) out.push(exitStatus);
  const see = others.filter((o) => o !== name);
  if (see.length > 0) out.push(`.SH SEE ALSO\n${see.map((o) => `\\fB${escapeRoff(o)}\\fR(1)`).join(',\n')}\n`);
  return out.join('');
}

const exitStatus = `.SH EXIT STATUS\n${exitCodeMeanings.map(([code, text]) => `.TP\n${code}\n${formatProse(sentence(text))}\n`).join('')}`;

/** The server flags come from their own table, grouped into etcd's sections. */
function serverPage(): string {
  const out = [
    `.TH "TSETCD\\-SERVER" "1" "" "tsetcd ${releaseVersion}" "tsetcd manual"\n`,
    '.SH NAME\ntsetcd\\-server \\- Run a member\n',
    '.SH SYNOPSIS\n\\fBtsetcd server\\fR [flags]\n.br\n\\fBtsetcd server \\-\\-check\\-config\\fR [flags]\n',
    `.SH DESCRIPTION\n${serverAbout.map((p) => `${formatProse(p)}\n`).join('.PP\n')}`,
  ];
  let section = '';
  for (const flag of serverFlagTable) {
    if (flag.kind === 'ignored') continue;
    if (flag.section !== section) {
      section = flag.section;
      out.push(`.SH ${escapeRoff(section.toUpperCase())}\n`);
    }
    const value = flag.kind === 'bool' ? '' : `=\\fI${escapeRoff(flag.kind)}\\fR`;
    const shown = flag.name === 'data-dir' ? '${name}.etcd' : flag.value;
    const notes = [
      ...(shown === '' || shown === 'false' ? [] : [`Default: ${escapeRoff(shown)}.`]),
      ...(flag.section === 'Meta' ? [] : [`Environment: ${escapeRoff(serverVariable(flag.name))}.`]),
      ...(flag.key === undefined ? [] : [`Key: ${escapeRoff(flag.key)}.`]),
      ...(flag.reason === undefined ? [] : [`Refused when set: ${formatProse(sentence(flag.reason))}`]),
    ];
    out.push(
      `.TP\n\\fB\\-\\-${escapeRoff(flag.name)}\\fR${value}\n${formatProse(sentence(flag.help))}${notes.map((n) => `\n${n}`).join('')}\n`,
    );
    if (flag.kind === 'gates')
      for (const g of featureGates)
        out.push(`.br\n${escapeRoff(`${g.name}=true|false (${g.stage}, default ${g.value})`)}\n`);
  }
  out.push(
    `.SH EXAMPLES\n${memberExamples
      .map(
        ([about, command]) => `.PP\n${formatProse(about)}\n.PP\n.RS 4\n.nf\n${escapeRoff(`$ ${command}`)}\n.fi\n.RE\n`,
      )
      .join('')
      .replace(/^\.PP\n/, '')}`,
    '.SH SIGNALS\nSIGTERM and SIGINT shut the member down gracefully, as does closing its terminal (except under nohup). SIGUSR2 toggles debug logging.\n',
    '.SH SEE ALSO\n\\fBtsetcd\\fR(1),\n\\fBtsetcd\\-gateway\\fR(1),\n\\fBtsetcd\\-grpc\\-proxy\\fR(1)\n',
  );
  return out.join('');
}

const serverVariable = (flag: string): string => `ETCD_${flag.toUpperCase().replaceAll('-', '_')}`;

/** The description of `tsetcd server`, by paragraph. */
export const serverAbout = [
  'Runs a member of a cluster: raft, write-ahead log and store, with the flags, environment variables and configuration file of etcd. Without flags it is a single-member cluster with its data in `default.etcd`, and serves clients on port 2379.',
  'Setting both a flag and its environment variable is an error. With `--config-file`, both flags and variables are ignored. `--check-config` prints the effective configuration without starting a member.',
  'In a container, `--container-defaults` keeps the data in `/var/lib/tsetcd/data` and listens for clients on all interfaces, unless flags or variables say otherwise. `--check-health` exits with status 0 if the member in the same container, started with `TSETCD_HEALTH_SOCKET=1`, is healthy. `--chart` is reserved for the pods and jobs of the Helm chart.',
];

/** Examples of `tsetcd server`: a description and a command line each. */
export const memberExamples = [
  ...serverHelpExamples.map(([about, flags]) => [about, `tsetcd server ${flags}`.trimEnd()] as const),
  [
    'Prints the effective configuration without starting a member.',
    'tsetcd server --config-file=etcd.conf.yml --check-config',
  ],
] as const;

/** All pages by file name. */
export function renderManPages(clientRoot: CommandSpec): Map<string, string> {
  const out = new Map<string, string>();
  const walk = (command: ManPageCommand, globals: readonly FlagSpec[]): void => {
    const { words, spec, parent } = command;
    const siblings = (parent?.commands ?? [])
      .filter((c) => c.hidden !== true)
      .map((c) => manPageName([...words.slice(0, -1), c.name]));
    const children = (spec.commands ?? []).filter((c) => c.hidden !== true);
    const below = children.map((c) => manPageName([...words, c.name]));
    const up = words.length > 1 ? [manPageName(words.slice(0, -1))] : [];
    const near = words.length > 2 ? siblings : [];
    out.set(`${manPageName(words)}.1`, renderManPage(command, globals, [...up, ...below, ...near]));
    for (const c of children) walk({ words: [...words, c.name], spec: c, parent: spec }, globals);
  };
  const about = {
    summary: 'A distributed key-value store that is compatible with etcd.',
    about: [
      'One program that is a client for etcd and tsetcd clusters, a server (`tsetcd server`) and an offline tool (`tsetcd util`). Through links named `etcd`, `etcdctl` and `etcdutl`, it behaves as those programs.',
      'Commands may be abbreviated as long as they stay unambiguous. Global options may appear anywhere, and each has an environment variable; setting both is an error.',
    ],
  };
  walk({ words: ['tsetcd'], spec: { ...clientRoot, ...about }, parent: undefined }, allGlobalFlags);
  out.set('tsetcd-server.1', serverPage());
  walk(
    { words: ['tsetcd', 'util'], spec: { ...etcdutlRootCommand, name: 'util' }, parent: undefined },
    etcdutlGlobalFlags,
  );
  return out;
}
