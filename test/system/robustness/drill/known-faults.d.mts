export declare const faults: readonly {
  readonly name: string;
  /** File, text, what replaces it. */
  readonly changes?: readonly (readonly [file: string, was: string, now: string])[];
}[];
