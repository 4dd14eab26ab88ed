// Tests that a running member keeps working, even with features it has not used yet, after an upgrade or a build
// replaces its program files.
import { cpSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { Auth } from '../../../src/api/gen/methods.ts';
import { connect } from '../../../src/client/index.ts';
import { startSingleMember, scratch, repoRoot } from '../../support/member.ts';

it('a member keeps serving after its program files are removed', async () => {
  const { dir, remove } = scratch();
  for (const part of ['bin', 'dist', 'package.json'])
    cpSync(join(repoRoot, part), join(dir, part), { recursive: true });
  symlinkSync(join(repoRoot, 'node_modules'), join(dir, 'node_modules'));
  const link = join(dir, 'bin/etcd');
  symlinkSync('tsetcd', link);
  const member = await startSingleMember({ link });
  const client = connect({ endpoints: [member.endpoint] });
  try {
    rmSync(join(dir, 'dist'), { recursive: true });
    // Concurrent writes start the WAL worker thread, and adding a user starts the password hashing thread.
    for (let round = 0; round < 10; round++)
      await Promise.all(Array.from({ length: 50 }, (_, i) => client.put(`k/${i}`, 'x'.repeat(200))));
    await client.call(Auth.userAdd, { name: 'root', password: 'secret' });
    expect((await client.get('k/', { prefix: true })).kvs).toHaveLength(50);
  } finally {
    client.close();
    await member.remove();
    remove();
  }
});
