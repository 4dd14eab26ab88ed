/** Keeps passwords out of errors and logs that repeat a flag or variable. */

/** Masks the value of a flag or variable, which may be misspelt, if its name suggests a secret. */
export function maskSetting(name: string, value: string): string {
  if (value === '' || /file$/i.test(name)) return value;
  if (/pas[sw]|pwd?$|secret|jwt|credential|^ETCDCTL_.*token/i.test(name)) return '***';
  return /use?r|login|auth$/i.test(name) ? value.replace(/:.*/s, ':***') : maskUrlPasswords(value);
}

export const maskUrlPasswords = (text: string): string => text.replace(/(:\/\/[^\s/:@,]*:)[^\s/,]*@/g, '$1***@');

/** Masks the values of the password flags in a command line. */
export function maskPasswordFlags(argv: readonly string[]): string[] {
  return argv.map((word, i) =>
    /^-[\w-]*password$/.test(argv[i - 1] ?? '') ? '***' : word.replace(/^(-[\w-]*password=).+/s, '$1***'),
  );
}

/** Masks the passwords in the error about a command line that could not be parsed, such as `-user=NAME:PASSWORD`. */
export function maskMistypedLogin(error: string, argv: readonly string[]): string {
  let masked = error;
  for (const [i, word] of argv.entries()) {
    const secret =
      /^[-–—]+(?:[\w-]*pass\w*[= :]|p=|(?:u|[\w-]*user)[^:]*:)(.+)/s.exec(word)?.[1] ??
      (/^[-–—]+(u|[\w-]*user\w*)=?$/.test(argv[i - 1] ?? '') ? /:(.+)/s.exec(word)?.[1] : undefined);
    if (secret !== undefined) masked = masked.replaceAll(word, () => `${word.slice(0, -secret.length)}***`);
    else if (/^[-–—]+[\w-]*pass\w*=?$/.test(argv[i - 1] ?? '')) masked = masked.replaceAll(`"${word}"`, '"***"');
  }
  return masked;
}
