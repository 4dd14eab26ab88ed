/** Marks the calls that a program can do without, such as a check for a warning. */

/** The metadata key. A member leaves the denial of such a call out of its list of denials, but not out of its audit log. */
export const optionalHeader = 'tsetcd-optional';

interface HasMetadata {
  readonly metadata?: Readonly<Record<string, string>> | undefined;
}

/** Marks the options of a call, or of a whole client, whose denial is an answer and not a missing permission. */
export const markOptional = <Options extends object>(options: Options & HasMetadata): Options & HasMetadata => ({
  ...options,
  metadata: { ...options.metadata, [optionalHeader]: 'true' },
});
