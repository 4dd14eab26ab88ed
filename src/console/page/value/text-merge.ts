/** Merges two edits of one text, line by line. */
import { diffArrays } from 'diff';

/** Timeout of a comparison, ms. After it, the whole text counts as changed. */
const timeoutMs = 1_000;
const markers = { mine: '<<<<<<< mine', between: '=======', theirs: '>>>>>>> theirs' } as const;

/** One side's edit: `lines` replaces the lines `[from, to)` of the original text. */
interface Hunk {
  readonly side: 'mine' | 'theirs';
  readonly from: number;
  readonly to: number;
  readonly lines: readonly string[];
}

type Texts = Readonly<Record<'base' | Hunk['side'], string>>;

export interface MergedText {
  /**
   * The merged text. Where both sides changed the same lines differently, it has both versions between conflict
   * markers.
   */
  readonly text: string;
  readonly conflicts: number;
}

export const hasConflictMarkers = (text: string): boolean =>
  text.split('\n').some((line) => line === markers.mine || line === markers.theirs);

/**
 * Three-way merge. Unlike in git, changes to adjacent lines do not conflict, since in a value they are usually separate
 * fields.
 */
export function mergeTexts(texts: Texts): MergedText {
  const merged = mergeHunks(texts, false);
  // If both sides added the same field in different lines, a parser would silently drop one of the values.
  const edits = [texts.mine, texts.theirs];
  const known = new Set(edits.flatMap((text) => [...findRepeatedSettings(text)]));
  const addsFieldTwice =
    (repeatsJsonField(merged.text) && !edits.some(repeatsJsonField)) ||
    [...findRepeatedSettings(merged.text)].some((name) => !known.has(name));
  return merged.conflicts === 0 && addsFieldTwice ? mergeHunks(texts, true) : merged;
}

/** The names that several `NAME=VALUE` lines set, as in a `.env` file. Each `[section]` has its own names. */
function findRepeatedSettings(text: string): Set<string> {
  const [seen, repeated] = [new Set<string>(), new Set<string>()];
  for (const [, name] of text.matchAll(/^[ \t]*(?:\[|(?:export[ \t]+)?([\w.-]+)[ \t]*=)/gm)) {
    if (name === undefined) seen.clear();
    else (seen.has(name) ? repeated : seen).add(name);
  }
  return repeated;
}

function repeatsJsonField(text: string): boolean {
  const objects: Set<string>[] = [];
  for (const [token, name = '', colon] of text.matchAll(/[{}]|("[^"\\\n]*(?:\\.[^"\\\n]*)*")(\s*:)?/g)) {
    if (token === '{') objects.push(new Set());
    else if (token === '}') objects.pop();
    else if (colon !== undefined) {
      if (objects.at(-1)?.has(name) === true) return true;
      objects.at(-1)?.add(name);
    }
  }
  return false;
}

/** @param asOneConflict  treats all changes as overlapping */
function mergeHunks(texts: Texts, asOneConflict: boolean): MergedText {
  const base = texts.base.split('\n');
  const hunks = [...findHunks(base, texts.mine, 'mine'), ...findHunks(base, texts.theirs, 'theirs')];
  hunks.sort((a, b) => a.from - b.from || a.to - b.to);
  const parts: (readonly string[])[] = [];
  let conflicts = 0;
  let at = 0;
  for (let first = hunks.shift(); first !== undefined; first = hunks.shift()) {
    const { from } = first;
    let { to } = first;
    const group = [first];
    // Two insertions at one position overlap, too: their order is unknown.
    for (
      let next = hunks[0];
      next !== undefined && (asOneConflict || next.from < to || next.to === from);
      next = hunks[0]
    ) {
      group.push(...hunks.splice(0, 1));
      to = Math.max(to, next.to);
    }
    const apply = (side: Hunk['side']): readonly string[] => {
      let position = from;
      const lines = group.flatMap((hunk) => {
        if (hunk.side !== side) return [];
        const kept = base.slice(position, hunk.from);
        position = hunk.to;
        return kept.concat(hunk.lines);
      });
      return lines.concat(base.slice(position, to));
    };
    const [mine, theirs] = [apply('mine'), apply('theirs')];
    parts.push(base.slice(at, from));
    if (group.length === 1 || JSON.stringify(mine) === JSON.stringify(theirs)) parts.push(apply(first.side));
    else {
      parts.push([markers.mine], mine, [markers.between], theirs, [markers.theirs]);
      conflicts++;
    }
    at = to;
  }
  return { text: [...parts, base.slice(at)].flat().join('\n'), conflicts };
}

function findHunks(base: string[], edited: string, side: Hunk['side']): Hunk[] {
  const lines = edited.split('\n');
  const changes = diffArrays(base, lines, { timeout: timeoutMs });
  if (changes === undefined) return [{ side, from: 0, to: base.length, lines }];
  const hunks: Hunk[] = [];
  let at = 0;
  for (const { added, removed, value } of changes) {
    const from = at;
    if (!added) at += value.length;
    if (!added && !removed) continue;
    const last = hunks.at(-1);
    if (last?.to === from)
      hunks[hunks.length - 1] = { ...last, to: at, lines: added ? last.lines.concat(value) : last.lines };
    else hunks.push({ side, from, to: at, lines: added ? value : [] });
  }
  return hunks;
}
