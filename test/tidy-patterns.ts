/** The patterns that `tidy.test.ts` bans from the source. Each comes with a bad example, which it must catch. */

interface Rule {
  /** Whether comments and string literals are ignored. */
  readonly isCodeOnly?: boolean;
  readonly patterns: readonly (readonly [pattern: RegExp, example: string])[];
}

/** Makes a pattern and an example for each of the space-separated words, which replaces `%` in both. */
const forEachWord = (words: string, { source, flags }: RegExp, example: string) =>
  words
    .split(' ')
    .map(
      (word) =>
        [new RegExp(source.replace('%', word.replaceAll('.', '\\.')), flags), example.replace('%', word)] as const,
    );

export const tidyPatterns = {
  ioModule: {
    patterns: forEachWord(
      'fs net http https http2 tls dgram dns child_process worker_threads process timers perf_hooks os',
      /^(node:)?%(\/promises)?$/,
      'node:%',
    ),
  },
  uninjectedGlobal: {
    isCodeOnly: true,
    patterns: [
      ...forEachWord(
        'Date.now performance.now setTimeout setInterval setImmediate Math.random randomBytes randomUUID queueMicrotask',
        /\b%\b/,
        'const a = %();',
      ),
      [/\bnew Date\(\)/, 'new Date().getTime()'],
      [/\bprocess\.(?!memoryUsage)\w/, 'process.env.HOME'],
      [/\bcrypto\.random/, 'crypto.randomInt(5)'],
    ],
  },
  platformCode: {
    patterns: [
      ...forEachWord('proc sys bin dev', /['"`]\/%\/[^'"`\n]*/, "open('/%/a')"),
      ...forEachWord('hosts resolv ssl pki', /['"`]\/etc\/%/, "open('/etc/%')"),
      ...forEachWord('spawn spawnSync execFile execFileSync', /\b%\('(sh|bash|cmd)'/, "%('sh', [])"),
      [/process\.platform [=!]==/, "process.platform === 'win32'"],
      [/platform\/os\.ts/, "import { isWindows } from '../host/platform/os.ts';"],
      ...forEachWord('HOME APPDATA', /\['%'\]/, "env['%']"),
      [/\['XDG_\w+'\]/, "env['XDG_CACHE_HOME']"],
      [/process\.memoryUsage\(/, 'process.memoryUsage().rss'],
      [/process\.kill\(process\.pid/, "process.kill(process.pid, 'SIGINT')"],
      [/\brenameSync\(/, 'renameSync(a, b)'],
    ],
  },
  splitPath: { patterns: forEachWord('lastIndexOf split', /\b(path|file|dir)\.%\('\/'\)/, "path.%('/')") },
  runtimeCheck: {
    isCodeOnly: true,
    patterns: forEachWord(
      'isBun isCompiled isSea readEmbeddedAsset TSETCD_COMPILED Bun Deno process.versions',
      /\b%\b/,
      'if (%) return;',
    ),
  },
  runtimeImport: {
    patterns: [
      [/'bun[:']/, "import { dlopen } from 'bun:ffi';"],
      [/\/bun\.ts'/, "import '../host/platform/bun.ts';"],
    ],
  },
  leftover: {
    patterns: [
      ...forEachWord('TODO FIXME XXX', /%/, '// %: later'),
      [/debugger;/, 'debugger;'],
      [/console\.log\(/, 'console.log(a);'],
    ],
  },
  exportedVariable: { patterns: forEachWord('let var', /^export % /m, '\nexport % count = 0;') },
  riddle: {
    patterns: forEachWord(
      '// /* /** *',
      /(?:\/\*\*?|\/\/|^\s*\*) (?:Of|Who|Whoever|Whom|Whose|Those|That of|Told) .*/m,
      '% Of the leader.',
    ),
  },
  untypedCommand: { patterns: [[/: CommandSpec (= |=> \()\{/, 'const list: CommandSpec = {']] },
} satisfies Record<string, Rule>;

/** Returns the text that breaks a rule, if there is any. */
export function findViolation(rule: keyof typeof tidyPatterns, source: string): string | undefined {
  const { isCodeOnly, patterns }: Rule = tidyPatterns[rule];
  const text = isCodeOnly ? stripToCode(source) : source;
  return patterns.map(([pattern]) => pattern.exec(text)?.[0]).find((hit) => hit !== undefined);
}

/** Strips comments and string literals, so that the checks match only code. */
function stripToCode(source: string): string {
  return source
    .replace(/\/\*[\s\S]*?\*\//g, '')
    .replace(/(^|[^:'"`])\/\/[^\n]*/g, '$1')
    .replace(/'(?:[^'\\\n]|\\.)*'/g, "''")
    .replace(/"(?:[^"\\\n]|\\.)*"/g, '""');
}
