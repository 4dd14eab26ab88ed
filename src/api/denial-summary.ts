/** Calls that members have denied. This file has no imports, since the console's page uses it too. */
export interface DenialSummary {
  /** Printable text. */
  readonly user: string;
  /** False for a deleted user, and for the name in a certificate that no user has. */
  readonly userExists: boolean;
  /** The method, such as `Range`. */
  readonly call: string;
  /** Such as `read access to the key "a"`, or `the root role`. */
  readonly needs: string;
  readonly count: number;
  /** The time since the last of these calls. */
  readonly ageSeconds: number;
  /** Whether the user has been given the permission since. */
  readonly isAllowedNow: boolean;
  /** Absent if the call is allowed now, needs the root role or all keys, or its user does not exist. */
  readonly grant?: AdvisedGrant | undefined;
  /** The shell commands that make `grant`. */
  readonly commands: readonly string[];
}

/** The permission that would allow a denied call. Names are exact, and may be unprintable. */
export interface AdvisedGrant {
  readonly user: string;
  readonly role: string;
  /** Whether the role must first be created and granted to the user. */
  readonly isNewRole: boolean;
  readonly permission: 'read' | 'write' | 'readwrite';
  /** In base64, as `rangeEnd` is. */
  readonly key: string;
  readonly rangeEnd: string;
  /** Such as `the prefix "a/"`. */
  readonly range: string;
  /**
   * The role's other users, who get the permission too, as printable text: `bob, carol and 7 more`. Only members of
   * 0.11.0 advise a role that has any.
   */
  readonly otherUsers: string;
}
