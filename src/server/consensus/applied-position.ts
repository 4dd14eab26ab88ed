/** State that the ready loop advances, and that its components read. */

/** How far a member has applied its log. */
export interface AppliedPosition {
  readonly index: number;
  readonly term: number;
  /** Total bytes of the entries applied since this process started. */
  readonly bytes: number;
}
