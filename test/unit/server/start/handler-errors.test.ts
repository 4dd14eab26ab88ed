// Tests which errors in a request handler stop the member: only those that also affect other requests.
import { expect, it } from 'vitest';
import { DiskError } from '../../../../src/base/disk.ts';
import { InvariantError, invariant } from '../../../../src/base/invariant.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { createHandlerErrorCallback } from '../../../../src/server/start/handler-errors.ts';
import { StoreCorruptError } from '../../../../src/store/backend.ts';

const broken = (): unknown => {
  try {
    invariant(false, 'two and two are four');
  } catch (error) {
    return error;
  }
};

it('disk, corruption and invariant errors in a handler are fatal, and others are logged', () => {
  const [fatal, logged]: unknown[][] = [[], []];
  const log = {
    ...silentLog,
    error: (_message: string, fields?: Readonly<Record<string, unknown>>) => void logged?.push(fields?.['error']),
  };
  const tell = createHandlerErrorCallback(log, (error) => fatal?.push(error));
  const shared = [
    new DiskError({ code: 'EIO', op: 'read', path: 'f' }),
    new StoreCorruptError({ path: 'f', offset: 0, what: 'checksum' }),
    broken(),
  ];
  expect(shared[2]).toBeInstanceOf(InvariantError);
  const own = [new TypeError('x is undefined'), 'a text'];
  for (const error of [...shared, ...own]) tell(error);
  expect([fatal, logged]).toEqual([shared, own]);
});
