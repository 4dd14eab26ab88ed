/**
 * Glob patterns for keys: `?` matches one character, `*` any sequence without slashes, `**` any sequence, `[a-z]` and
 * `[!a-z]` one character of a set; `\` escapes the next character. Matching tracks all possible pattern positions at
 * once instead of backtracking, so no pattern is slow.
 */
interface GlobToken {
  readonly kind: 'one' | 'many';
  readonly takes: (character: string) => boolean;
}

export function parseGlob(pattern: string): readonly GlobToken[] {
  const characters = [...pattern];
  const tokens: GlobToken[] = [];
  const exactly = (wanted: string): GlobToken => ({ kind: 'one', takes: (c) => c === wanted });
  for (let i = 0; i < characters.length; i++) {
    const c = characters[i] ?? '';
    if (c === '\\' && i + 1 < characters.length) tokens.push(exactly(characters[++i] ?? ''));
    else if (c === '?') tokens.push({ kind: 'one', takes: (x) => x !== '/' });
    else if (c === '*' && characters[i + 1] === '*') {
      i++;
      tokens.push({ kind: 'many', takes: () => true });
    } else if (c === '*') tokens.push({ kind: 'many', takes: (x) => x !== '/' });
    else if (c === '[' && characters.indexOf(']', i + 2) > 0) {
      const end = characters.indexOf(']', i + 2);
      tokens.push(parseCharacterClass(characters.slice(i + 1, end)));
      i = end;
    } else tokens.push(exactly(c));
  }
  return tokens;
}

function parseCharacterClass(inside: readonly string[]): GlobToken {
  const not = inside[0] === '!' || inside[0] === '^';
  const members = not ? inside.slice(1) : inside;
  const ranges: (readonly [string, string])[] = [];
  for (let i = 0; i < members.length; i++) {
    const from = members[i] ?? '';
    const to = members[i + 1] === '-' && i + 2 < members.length ? (members[(i += 2)] ?? from) : from;
    ranges.push([from, to]);
  }
  return { kind: 'one', takes: (c) => c !== '/' && ranges.some(([from, to]) => from <= c && c <= to) !== not };
}

export function matchesGlob(tokens: readonly GlobToken[], text: string): boolean {
  let positions = expandWildcards(tokens, new Set([0]));
  for (const character of text) {
    const next = new Set<number>();
    for (const position of positions) {
      const token = tokens[position];
      if (token?.takes(character) === true) next.add(token.kind === 'many' ? position : position + 1);
    }
    if (next.size === 0) return false;
    positions = expandWildcards(tokens, next);
  }
  return positions.has(tokens.length);
}

/**
 * For each pattern position at `*` or `**`, also adds the next position, since these wildcards can match the empty
 * string.
 */
function expandWildcards(tokens: readonly GlobToken[], positions: Set<number>): Set<number> {
  for (const position of positions) if (tokens[position]?.kind === 'many') positions.add(position + 1);
  return positions;
}

/** The literal prefix of the pattern, which all matches share. */
export function globLiteralPrefix(pattern: string): string {
  let out = '';
  for (let i = 0; i < pattern.length; i++) {
    const c = pattern[i] ?? '';
    if (c === '\\' && i + 1 < pattern.length) out += pattern[++i];
    else if ('*?['.includes(c)) break;
    else out += c;
  }
  return out;
}
