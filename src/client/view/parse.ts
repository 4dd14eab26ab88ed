/** Turns stored bytes into the typed values of a view. */

/** A schema from any library that implements Standard Schema, such as zod, valibot or arktype. */
export interface StandardSchema<T> {
  /** The interface that the standard defines. */
  readonly '~standard': {
    readonly validate: (value: unknown) => SchemaResult<T> | Promise<SchemaResult<T>>;
  };
}

/** The type of the values that a schema produces, such as `number` for `z.number()`. */
export type SchemaOutput<S extends StandardSchema<unknown>> =
  Extract<Awaited<ReturnType<S['~standard']['validate']>>, { readonly issues?: undefined }> extends {
    readonly value: infer T;
  }
    ? T
    : never;

/** A valid value, or what is wrong with it. */
type SchemaResult<T> = { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] };

/** One reason why a schema has rejected a value. */
interface SchemaIssue {
  /** The reason in words. */
  readonly message: string;
  /** The path of the field that the issue refers to. */
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** Converts a value, or throws if it is invalid. `text` is `bytes` decoded as UTF-8. */
export type ParseValue<T> = (text: string, key: string, bytes: Buffer) => T | Promise<T>;

/**
 * A stored value that a view's schema or parse function has rejected. `cause` is the parser's error, or the schema's
 * issues.
 */
export class InvalidValueError extends Error {
  override readonly name = 'InvalidValueError';
  /** The key whose value is invalid. */
  readonly key: string;

  /** @internal */
  constructor(key: string, cause: unknown) {
    super(`invalid value at ${JSON.stringify(key)}: ${describeCause(cause)}`, { cause });
    this.key = key;
  }
}

/** A parse function that reads JSON and validates it. It throws the schema's issues. */
export function createSchemaParser<T>(schema: StandardSchema<T>): ParseValue<T> {
  const standard = (schema as Partial<StandardSchema<T>> | null)?.['~standard'];
  if (typeof standard?.validate !== 'function')
    throw new TypeError(
      'the schema must implement Standard Schema, as those of zod, valibot and arktype do; to validate with a function, use the parse option',
    );
  const unwrap = (result: SchemaResult<T>): T => {
    if (result.issues !== undefined) throw result.issues;
    return result.value;
  };
  return (text) => {
    const result = standard.validate(parseJson(text));
    return isPromise(result) ? result.then(unwrap) : unwrap(result);
  };
}

/** Whether a value is a promise. `instanceof` would fail under test runners that have their own Promise class. */
export const isPromise = <T>(value: T | Promise<T>): value is Promise<T> =>
  typeof (value as Partial<Promise<T>> | null)?.then === 'function';

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text.startsWith('\ufeff') ? text.slice(1) : text);
  } catch (cause) {
    // The parser's message quotes the value, which may be a secret.
    throw new SyntaxError('not valid JSON', { cause });
  }
}

function describeCause(cause: unknown): string {
  if (!Array.isArray(cause)) return String((cause as Partial<Error> | null)?.message ?? cause);
  const describe = ({ message, path = [] }: SchemaIssue): string => {
    const field = Array.from(path, (part) => String(typeof part === 'object' ? part.key : part)).join('.');
    return field === '' ? message : `${field}: ${message}`;
  };
  return Array.from(cause as SchemaIssue[], describe).join('; ');
}
