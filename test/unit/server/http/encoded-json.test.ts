// Tests that a response is converted from its encoded parts to the same JSON as after decoding it.
import { expect, it } from 'vitest';
import { methods } from '../../../../src/api/gen/methods.ts';
import { messageFields } from '../../../../src/api/gen/schema.ts';
import { encodedToJsonChunks } from '../../../../src/server/http/encoded-json.ts';
import { messageToJson } from '../../../../src/server/http/proto-json.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

/** Makes a message in which some fields are missing, some are empty, and a few are too large for one step. */
function makeMessage(typeName: string, random: SeededRandom, depth = 0): object {
  const pick = (...choices) => choices[random.u32() % choices.length];
  const makeValue = ([, , , kind, type]) => {
    if (kind === 'message') return makeMessage(type, random, depth + 1);
    if (kind === 'bytes') return Buffer.alloc(pick(0, 1, 5, 200, 24_577, 60_002), random.u32());
    if (kind === 'string') return pick('', 'a"é\n', 'x'.repeat(30_000));
    if (kind === 'bool') return pick(false, true);
    if (kind.startsWith('big')) return pick(0n, 7n, 2n ** 63n - 1n);
    return kind === 'int64' ? pick(0, 1, -1, 2 ** 45) : pick(0, 1, 2);
  };
  const fields = messageFields[typeName].filter(([, , , kind]) => pick(0, 1, 1) && (kind !== 'message' || depth < 5));
  const isOnlyChoice = (row) => row[6] === '' || row === fields.findLast((other) => other[6] === row[6]);
  return Object.fromEntries(
    fields
      .filter(isOnlyChoice)
      .map((row) => [
        row[2],
        row[5] === 1 ? Array.from({ length: pick(0, 1, 3) }, () => makeValue(row)) : makeValue(row),
      ]),
  );
}

function split(bytes: Uint8Array, random: SeededRandom): Uint8Array[] {
  const parts = [];
  for (let at = 0; at < bytes.length;) parts.push(bytes.subarray(at, (at += [0, 1, 2, 50, 9000][random.u32() % 5])));
  return parts;
}

it.each(methods.filter(({ httpPath }) => httpPath !== ''))('converts any response of $path', ({ response }) => {
  for (let seed = 1; seed <= 20; seed++) {
    const random = new SeededRandom(seed);
    const bytes = response.encode(makeMessage(response.typeName, random));
    const text = [...encodedToJsonChunks(response, split(bytes, random))].join('');
    expect(text === messageToJson(response.typeName, response.decode(bytes)), `seed ${seed}`).toBe(true);
  }
});
