/**
 * A `Map` from keys of the store to values, for hundreds of thousands of entries. A plain `Map` copies all entries when
 * it grows, which takes about 30 ms at 260,000. This one consists of many small maps (shards) that grow one at a time.
 */

/** Up to this many entries, a single map is used: copying them takes about 0.2 ms. */
const singleMax = 4096;
const shardCount = 256;
/**
 * Number of characters at the end of a key that are hashed to choose its shard. Many keys share a prefix, so hashing
 * the beginning would distribute them badly.
 */
const hashedChars = 12;

export class ShardedKeyMap<T> {
  #shards: Map<string, T>[] = [new Map()];

  get(key: string): T | undefined {
    return this.#shard(key).get(key);
  }

  set(key: string, value: T): void {
    const shard = this.#shard(key);
    shard.set(key, value);
    if (this.#shards.length === 1 && shard.size > singleMax) this.#splitIntoShards(shard);
  }

  delete(key: string): void {
    this.#shard(key).delete(key);
  }

  /** Number of entries in the largest map. */
  get largest(): number {
    return Math.max(...this.#shards.map((shard) => shard.size));
  }

  #splitIntoShards(all: Map<string, T>): void {
    this.#shards = Array.from({ length: shardCount }, () => new Map<string, T>());
    for (const [key, value] of all) this.#shard(key).set(key, value);
  }

  #shard(key: string): Map<string, T> {
    const shards = this.#shards;
    return shards[shards.length === 1 ? 0 : hashKeySuffix(key) % shardCount] as Map<string, T>;
  }
}

function hashKeySuffix(key: string): number {
  let hash = key.length;
  for (let i = Math.max(0, key.length - hashedChars); i < key.length; i++)
    hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193);
  return (hash ^ (hash >>> 15)) >>> 0;
}
