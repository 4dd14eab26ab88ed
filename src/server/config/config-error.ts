/** An invalid configuration, with which the member does not start. */
export class ConfigError extends Error {
  readonly code = 'config';
  /**
   * `usage`: bad command line (exit 2, with usage text); `panic`: the same without usage text;
   * `verify`: invalid values (exit 1); `setup`: found while the member is assembled (exit 1).
   */
  readonly kind: 'usage' | 'panic' | 'verify' | 'setup' | 'fatal';
  readonly fields: Readonly<Record<string, unknown>>;

  constructor(
    kind: 'usage' | 'panic' | 'verify' | 'setup' | 'fatal',
    message: string,
    fields: Readonly<Record<string, unknown>> = {},
  ) {
    super(message);
    this.kind = kind;
    this.fields = fields;
  }
}
