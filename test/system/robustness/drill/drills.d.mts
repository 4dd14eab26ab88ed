import type { Result } from './drill.ts';

export type DrillResult = Result;

export function drills(options: {
  readonly count: number;
  readonly first?: number;
  readonly commands?: string | undefined;
  readonly stop?: (result: DrillResult) => boolean;
  readonly changes?: readonly (readonly [file: string, was: string, now: string])[];
  readonly onResult: (result: DrillResult) => void;
}): Promise<void>;
