/** Calls that members have denied, as printable text. This file has no imports, since the console's page uses it too. */
export interface DenialSummary {
  readonly user: string;
  /** The method, such as `Range`. */
  readonly call: string;
  /** Such as `read access to the key "a"`, or `the root role`. */
  readonly needs: string;
  readonly count: number;
  /** The time since the last of these calls. */
  readonly ageSeconds: number;
  /** Whether the user has been given the permission since. */
  readonly isAllowedNow: boolean;
  /** The shell commands that would allow the call. Empty if only the root role would, or no argument can name its keys. */
  readonly commands: readonly string[];
}
