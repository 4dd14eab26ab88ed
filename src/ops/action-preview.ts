export interface ActionPreview {
  /** What would happen, such as `delete 3 keys`; printed after "would". */
  readonly action: string;
  /** Names of the affected things; may be incomplete. */
  readonly items?: readonly string[];
  /** The number of further items that are not listed. */
  readonly more?: number;
}
