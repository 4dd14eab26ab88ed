/** Keeps passwords out of errors and logs that repeat a flag or variable. */

/** Masks the value of a flag or variable, which may be misspelt, if its name suggests a secret. */
export function maskSetting(name: string, value: string): string {
  if (value === '' || /file$/i.test(name)) return value;
  if (/pas[sw]|pwd?$|secret|jwt|credential|^ETCDCTL_.*token/i.test(name)) return '***';
  return /use?r|login|auth$/i.test(name) ? value.replace(/:.*/s, ':***') : maskUrlPasswords(value);
}

export const maskUrlPasswords = (text: string): string => text.replace(/(:\/\/[^\s/:@,]*:)[^\s/,]*@/g, '$1***@');

/** A flag with a password inside another word, as after `"$FLAGS"` or `--cacert $UNSET`. */
const embeddedLogin = /(-user[= ][^\s:]*:|-password[= ])\S*[^\s"]/g;

/** The parts of an endpoint or file name that contain a password, each with its masked form. */
export function findLogins(value: string): (readonly [text: string, masked: string])[] {
  const inUrl = /^(?!unixs?:|\w:\\)([^\s/:@]*:)\S+@/.exec(value.trim().replace(/^\w+:\/\//, ''));
  const inFlags = [...value.matchAll(embeddedLogin)].map(([text, name]) => [text, `${name}***`] as const);
  return inUrl === null ? inFlags : [[inUrl[0], `${inUrl[1]}***@`], ...inFlags];
}

/** Masks the passwords in the user and password flags of a command line. */
export function maskPasswordFlags(argv: readonly string[]): string[] {
  return argv.map((word, i) => {
    const before = argv[i - 1] ?? '';
    return /^-[\w-]*(password|user)$/.test(before)
      ? maskSetting(before, word)
      : word.replace(/^(-[\w-]*(?:password=|user=[^:]*:)).+/s, '$1***');
  });
}

/** Masks the passwords in the error about a command line that could not be parsed, such as `-user=NAME:PASSWORD`. */
export function maskMistypedLogin(error: string, argv: readonly string[]): string {
  let masked = error;
  for (const [i, word] of argv.entries()) {
    const secret =
      /^[-–—]+(?:[\w-]*pass\w*[= :]|p=|(?:u|[\w-]*user)[^:]*:)(.+)/is.exec(word)?.[1] ??
      // As for mysql. A long flag that lacks a dash, such as `-prefix`, stays readable.
      /^-p(?!(?:refix|rev-kv|rint-value-only|rogress-notify|hysical|assword[\w-]*|eer-urls)(?:=|$))(.+)/s.exec(
        word,
      )?.[1] ??
      (/^[-–—]+(u|[\w-]*user\w*)=?$/.test(argv[i - 1] ?? '') ? /:(.+)/s.exec(word)?.[1] : undefined);
    if (secret !== undefined) masked = masked.replaceAll(word, () => `${word.slice(0, -secret.length)}***`);
    else if (/^[-–—]+[\w-]*pass\w*=?$/.test(argv[i - 1] ?? '')) masked = masked.replaceAll(`"${word}"`, '"***"');
  }
  // An error about a duration repeats only a part of the word.
  return argv.some((word) => word.search(embeddedLogin) > 1) ? masked.replace(embeddedLogin, '$1***') : masked;
}
