// Starts the etcd and tsetcd servers of a differential test, on free ports and in temporary directories.
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import '../../../support/register-type-stripping.mjs';

const { freePorts, MemberProcess, referenceBin, scratch } = await import('../../../support/member.ts');

export const referenceEtcd = join(referenceBin, 'etcd');
const commonFlags = [
  '--unsafe-no-fsync',
  '--log-level=warn',
  '--bcrypt-cost=4',
  '--cors=*',
  '--advertise-client-urls=http://127.0.0.1:1',
];

/** A restartable member with its own directory, configured so that etcd and tsetcd give comparable responses. */
export class DifferentialServer extends MemberProcess {
  #scratch;

  /**
   * @param ports  the client port and the peer port
   * @param program  a tsetcd program to run instead of the default build
   */
  constructor(kind, { name = 'default', ports: [clientPort, peerPort], program, flags = [] }) {
    const directory = scratch();
    const command = kind === 'etcd' || program === undefined ? undefined : [process.execPath, program];
    super({
      kind,
      name,
      command,
      dataDir: join(directory.dir, 'data'),
      clientPort,
      peerPort,
      args: [...commonFlags, ...flags],
    });
    this.#scratch = directory;
    this.kind = kind;
    this.name = name;
    this.address = this.endpoint;
    this.peerUrl = `http://127.0.0.1:${peerPort}`;
  }

  logTail() {
    return this.log.slice(-3000);
  }

  /** Starts the process as a member of `initialCluster`, without waiting for it to be ready. */
  launch(initialCluster) {
    this.options.initialCluster = initialCluster;
    this.spawn();
  }

  /** Deletes the index files, so that the next start must rebuild them. The member must be stopped. */
  loseIndex() {
    const store = join(this.options.dataDir, 'member/snap/db.store');
    if (!existsSync(store)) return;
    for (const name of readdirSync(store)) if (name.startsWith('index')) rmSync(join(store, name));
  }

  async remove() {
    await this.stop('SIGKILL');
    this.#scratch.remove();
  }
}

/** Starts a server, and resolves once it is healthy. `kind` is 'etcd' or 'tsetcd'. */
export async function startServer(kind, flags = [], program = undefined) {
  const server = new DifferentialServer(kind, { ports: await freePorts(2), flags, program });
  try {
    return await server.start();
  } catch (error) {
    await server.remove();
    throw error;
  }
}
