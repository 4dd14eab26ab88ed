/** Reads the sample data directories in `test/data/stores`, and the content that each is expected to have. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';

const top = join(import.meta.dirname, '../data/stores');
export const storeSamples = ['format-1-stopped', 'format-1-killed'] as const;
export type StoreSample = (typeof storeSamples)[number];

/** The expected content. Keys and values are base64, or `length:digest` if they are long. */
export interface SampleContent {
  readonly commit: string;
  readonly end: 'stopped' | 'killed';
  readonly revision: number;
  readonly compacted: number;
  /** For each revision, the sorted keys, each as `key create_revision mod_revision version lease value`. */
  readonly keys: Readonly<Record<string, readonly string[]>>;
  readonly leases: Readonly<Record<string, { readonly grantedTTL: number; readonly keys: readonly string[] }>>;
  readonly users: Readonly<Record<string, readonly string[]>>;
  /** The content of the store without replaying the WAL, which holds later writes if the member was killed. */
  readonly store: {
    readonly consistentIndex: number;
    readonly lastMain: number;
    /** Each stored key version: its revision as `main.sub` (with `t` for a tombstone), then its `KeyValue` message. */
    readonly rows: readonly string[];
    /** The entries of each metadata bucket, as `key value` strings. */
    readonly buckets: Readonly<Record<string, readonly string[]>>;
  };
}

export function readSampleContent(name: StoreSample): SampleContent {
  return JSON.parse(readFileSync(join(top, `${name}.json`), 'utf8')) as SampleContent;
}

/** The files of a data directory by their path in it, such as `member/snap/db/index.ckpt`. */
export function readSampleFiles(
  name:
    | StoreSample
    | 'layout-2-killed'
    | 'stamped-entries-killed'
    | 'corrupt-note-1'
    | `index-${3 | 4 | 5 | 6}-long-keys`
    | 'index-4-versions'
    | 'index-3-unplaced-dead',
): Map<string, Buffer> {
  const tar = gunzipSync(readFileSync(join(top, `${name}.tar.gz`)));
  const files = new Map<string, Buffer>();
  const text = (from: number, bytes: number): string =>
    tar.toString('latin1', from, from + bytes).replace(/\0.*$/s, '');
  // A tar file consists of blocks of 512 bytes: a header with name, size in octal and type, then
  // the content.
  for (let at = 0; at < tar.length && tar[at] !== 0;) {
    const size = parseInt(text(at + 124, 12), 8);
    if (text(at + 156, 1) === '0') files.set(text(at, 100), tar.subarray(at + 512, at + 512 + size));
    at += 512 + Math.ceil(size / 512) * 512;
  }
  return files;
}
