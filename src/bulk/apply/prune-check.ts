/** Looks for signs of a mistake in the deletions of a plan. It sees full keys, whichever flags have produced them. */
import { bytesToLatin1, hasPrefix } from '../../base/bytes.ts';
import { pluralizeCount } from '../../base/text/plural.ts';
import { quote, quoteIfUnprintable } from '../../base/text/quote.ts';
import { listAncestors } from '../formats/layers.ts';
import type { DesiredKeyValue } from './desired-keys.ts';

/** Maximum number of possible key names inside values that are remembered for a warning. */
const keysInValuesMax = 1_000_000;

export interface PruneFacts {
  /** The pairs that were parsed from files, in which a slip of the syntax can hide a key. */
  readonly parsed: readonly DesiredKeyValue[];
  readonly prefix: Uint8Array;
  /** The prefix that was added to the files' keys; may be empty. */
  readonly target: Uint8Array;
}

export class PruneCheck {
  readonly #facts: PruneFacts;
  #keysInValues: Map<string, string> | undefined;
  #kept = 0;
  #deleted = 0;
  #outside = 0;

  constructor(facts: PruneFacts) {
    this.#facts = facts;
  }

  get deleted(): number {
    return this.#deleted;
  }

  countKept(count: number): void {
    this.#kept += count;
  }

  /** Counts a deletion. Returns a warning if the key seems to be in a file after all. */
  checkDeletion(key: Uint8Array): string | undefined {
    this.#deleted++;
    if (!hasPrefix(key, this.#facts.target)) this.#outside++;
    const found = (this.#keysInValues ??= findKeysInValues(this.#facts));
    if (found.size === 0) return undefined;
    const name = bytesToLatin1(key);
    const location = [name, ...listAncestors(name)].map((one) => found.get(one)).find((one) => one !== undefined);
    return (
      location &&
      `${location}: --prune deletes ${quoteIfUnprintable(key)}, which appears only inside this value; if it should be a key, correct its indentation or the space after its colon, and apply again`
    );
  }

  get deletesAll(): boolean {
    return this.#deleted > 0 && this.#kept === 0;
  }

  /** Returns the warnings about the whole plan. */
  finish(): string[] {
    const { prefix, target } = this.#facts;
    const warnings: string[] = [];
    if (prefix.length < target.length)
      warnings.push(
        `--prune ${quote(prefix)} is wider than --to ${quote(target)}, and deletes ${pluralizeCount(this.#outside, 'key')} outside it; give both the same prefix to keep other applications' keys`,
      );
    if (this.deletesAll)
      warnings.push(
        `--prune keeps none of the existing keys under ${quote(prefix)}, and deletes ${this.#deleted}; is this the right file?`,
      );
    return warnings;
  }
}

/**
 * The keys that appear like an entry inside a value, with that value's location. An entry that is indented too far
 * becomes a part of the YAML block above it, and `name:value` without a space becomes the value of its parent.
 */
function findKeysInValues({ parsed, prefix, target }: PruneFacts): Map<string, string> {
  const found = new Map<string, string>();
  const start = bytesToLatin1(prefix);
  for (const { key, value, nesting, location } of parsed) {
    const add = (name: string): void => {
      if (name.startsWith(start) && found.size < keysInValuesMax) found.set(name, location);
    };
    const [own, text] = [bytesToLatin1(key), bytesToLatin1(value)];
    const parents = [
      '',
      bytesToLatin1(target),
      ...(nesting === undefined ? [] : listAncestors(own).map((name) => `${name}/`)),
    ];
    for (const [, name = ''] of text.matchAll(/\s["']?([^\s"']+)["']?:(?=\s)/g))
      for (const parent of parents) add(parent + name);
    const child = /^([^\s:]+):\S/.exec(text)?.[1];
    if (child !== undefined) add(`${own}/${child}`);
  }
  return found;
}
