/** `1 key`, `2 keys`. */
export function pluralizeCount(n: number, what: string): string {
  return `${n} ${what}${n === 1 ? '' : 's'}`;
}
