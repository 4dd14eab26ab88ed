export function hasWine(): boolean;
export function windowsPath(path: string): string;
export function runUnderWine(
  args: readonly string[],
  options?: { readonly timeoutMs?: number },
): { readonly status: number | null; readonly output: string };
