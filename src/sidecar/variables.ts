/** Maps the keys of a prefix to environment variables. */
import type { KeyValue } from '../api/gen/mvccpb.ts';
import { asBuffer } from '../base/bytes.ts';
import { OperationError } from '../base/operation-error.ts';
import { isValidUtf8, quote } from '../base/text/quote.ts';

/** Linux's limit for `NAME=VALUE` with its final NUL. */
const variableBytesMax = 128 * 1024;
/** The limit for all variables. macOS allows 1 MiB, including the arguments and inherited variables. */
const totalBytesMax = 768 * 1024;
/** The system also counts a pointer for each variable. */
const pointerBytes = 8;
/** How many keys one warning names. */
const namedKeysMax = 5;

/** Variables with which the author of a key could run code in the program, or intercept its connections. */
const reservedNames = [
  // Loaders and the C library
  'PATH LD_.* DYLD_.* GLIBC_.* MALLOC_.* GCONV_PATH LOCPATH NLSPATH HOSTALIASES RES_OPTIONS LOCALDOMAIN TZDIR',
  // Shells, and where programs look for their files and helpers
  'ENV BASH.* SHELL SHELLOPTS IFS CDPATH FPATH GLOBIGNORE PS[0-4] PROMPT_COMMAND ZDOTDIR HOME XDG_.* TMPDIR TMP TEMP',
  'EDITOR VISUAL BROWSER (MAN)?PAGER LESS(OPEN|CLOSE) .*_ASKPASS TERMINFO.* KRB5_CONFIG KUBECONFIG',
  'GIT_(SSH.*|CONFIG.*|EXEC_PATH|EXTERNAL_DIFF|PROXY_COMMAND|PAGER|EDITOR|DIR|TEMPLATE_DIR|SSL_.*)',
  'PATHEXT COMSPEC SYSTEMROOT WINDIR PSMODULEPATH USERPROFILE APPDATA',
  // Language runtimes
  'NODE_(OPTIONS|PATH|EXTRA_CA_CERTS|TLS_.*|REPL_.*|COMPILE_CACHE|V8_COVERAGE) NPM_CONFIG_.* BUN_OPTIONS',
  'PYTHON.* PERL.* RUBY.* GEM_(HOME|PATH) BUNDLE_(GEMFILE|PATH) LUA_.* PHPRC PHP_INI_.* TCLLIBPATH R_PROFILE.*',
  'CLASSPATH JAVA_HOME .*JAVA_(TOOL_)?OPT(ION)?S DOTNET_(STARTUP_HOOKS|ROOT.*|ADDITIONAL_DEPS) COR(ECLR)?_.*',
  'ERL_.*FLAGS ERL_LIBS GODEBUG GOFLAGS',
  // TLS, proxies, and tsetcd itself
  'OPENSSL_.* SSL_CERT_(FILE|DIR) SSLKEYLOGFILE .*_CA_BUNDLE (HTTPS?|ALL|NO)_PROXY ETCDCTL_.* ETCD_LOCK_.* TSETCD_.*',
];
const reservedPattern = new RegExp(`^(${reservedNames.join(' ').replaceAll(' ', '|')})$`);

export interface VariablePlan {
  readonly variables: Readonly<Record<string, string>>;
  /** For each key that sets no variable, a sentence that says why. */
  readonly ignored: readonly string[];
  /** Set if .NET would not recognize some of the names. */
  readonly warning?: string;
}

/**
 * Maps `PREFIX/db/host` to `DB_HOST`. Messages never contain a value, which may be a secret.
 * @param separator  replaces each slash
 * @throws OperationError if a program could not receive these keys faithfully
 */
export function planVariables(
  kvs: readonly Pick<KeyValue, 'key' | 'value'>[],
  prefix: Uint8Array,
  inherited: NodeJS.ProcessEnv,
  separator = '_',
): VariablePlan {
  const variables: Record<string, string> = {};
  const ignored: string[] = [];
  const keysByName = new Map<string, Uint8Array>();
  const respelt: string[] = [];
  let totalBytes = 0;
  for (const { key, value } of kvs) {
    const invalid = (what: string): OperationError =>
      new OperationError('invalidInput', `the key ${quote(key)} ${what}`, { reason: 'invalidVariable' });
    const rest = asBuffer(key).toString('utf8', prefix.length);
    const name = rest
      .replace(/^\//, '')
      .replace(/\W/g, (char) => (char === '/' ? separator : '_'))
      .toUpperCase();
    const obstacle = describeObstacle(name, inherited);
    if (obstacle !== undefined) {
      ignored.push(`the key ${quote(key)} is ignored: ${obstacle}`);
      continue;
    }
    const other = keysByName.get(name);
    if (other !== undefined) throw invalid(`and the key ${quote(other)} both set ${name}; delete one of them`);
    if (value.includes(0) || !isValidUtf8(value))
      throw invalid('has a value with NUL or invalid UTF-8; store it as base64');
    const bytes = name.length + value.length + 2;
    totalBytes += bytes + pointerBytes;
    if (bytes > variableBytesMax) throw invalid(`exceeds the ${variableBytesMax / 1024} KiB of a variable; use render`);
    if (totalBytes > totalBytesMax) throw invalid(`takes the variables above ${totalBytesMax / 1024} KiB; use render`);
    if (separator === '__' && /[.-]/.test(rest)) respelt.push(`${quote(key)} sets ${name}`);
    keysByName.set(name, key);
    variables[name] = asBuffer(value).toString();
  }
  if (respelt.length === 0) return { variables, ignored };
  const more = respelt.length > namedKeysMax ? `, and ${respelt.length - namedKeysMax} more` : '';
  const warning = `dots and hyphens become underscores, so .NET does not recognize these settings: ${respelt.slice(0, namedKeysMax).join(', ')}${more}; for .NET, write them to a file with render`;
  return { variables, ignored, warning };
}

function describeObstacle(name: string, inherited: NodeJS.ProcessEnv): string | undefined {
  if (!/^[A-Z_]/.test(name)) return `${quote(name)} is not a valid variable name`;
  if (reservedPattern.test(name)) return `keys may not set ${name}`;
  return inherited[name] === undefined ? undefined : `${name} is already set`;
}
