// Runs a single ZooKeeper server as a `Cluster` member, so that benchmarks can compare it with etcd and tsetcd.
import { mkdirSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import { join } from 'node:path';
import { Member, top } from './members.mjs';

export const jars = join(top, '.cache/reference/zookeeper');

export class ZooKeeperMember extends Member {
  async start() {
    const port = this.endpoint.split(':')[1];
    mkdirSync(this.dir, { recursive: true });
    const config = join(this.dir, 'zoo.cfg');
    const settings = {
      dataDir: join(this.dir, 'data'),
      clientPort: port,
      clientPortAddress: '127.0.0.1',
      maxClientCnxns: 0,
      'admin.enableServer': false,
      '4lw.commands.whitelist': 'ruok',
    };
    const lines = Object.entries(settings).map(([name, value]) => `${name}=${value}\n`);
    writeFileSync(config, lines.join(''));
    // Use the same heap limit as ZooKeeper's start script.
    await this.run([
      'java',
      '-Xmx1000m',
      '-cp',
      join(jars, '*'),
      'org.apache.zookeeper.server.quorum.QuorumPeerMain',
      config,
    ]);
  }
  /** Sends ZooKeeper's health check command `ruok`, and resolves with whether the server replies `imok`. */
  isHealthy() {
    return new Promise((resolve) => {
      const [host, port] = this.endpoint.split(':');
      const socket = net.connect({ host, port: Number(port), timeout: 1000 }, () => socket.write('ruok'));
      socket.on('data', (data) => resolve(data.toString() === 'imok'));
      for (const event of ['timeout', 'error', 'close']) socket.on(event, () => resolve(false));
      socket.on('timeout', () => socket.destroy());
    });
  }
}
