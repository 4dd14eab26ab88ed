import { utf8Text } from '../../../../src/base/bytes.ts';
import type { KeyValueFileFormat } from '../../../../src/bulk/formats/file-format.ts';
import { openKeyValueFile } from '../../../../src/bulk/formats/key-value-file.ts';

export type Pairs = [key: string, value: string][];

/** Parses `text` as an import file called `name`, and returns its key-value pairs. */
export async function readPairs(name: string, text: string, format?: KeyValueFileFormat): Promise<Pairs> {
  const file = await openKeyValueFile(name, Buffer.from(text), format);
  try {
    const pairs: Pairs = [];
    for await (const { entry } of file.read()) pairs.push([utf8Text(entry.key), utf8Text(entry.value)]);
    return pairs;
  } finally {
    file.close();
  }
}
