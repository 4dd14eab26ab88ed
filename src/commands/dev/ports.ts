/** Chooses the ports of a local cluster. */
import { type AddressInfo, createServer, type Server } from 'node:net';
import { CommandError, ExitCode } from '../process/exit.ts';
import { formatIoError } from '../../base/text/io-error.ts';

/** Listens on all ports at once, then frees them. 0 stands for any port. @throws CommandError */
async function probe(ports: readonly number[]): Promise<number[]> {
  const servers: Server[] = [];
  try {
    for (const port of ports)
      await new Promise<void>((resolve, reject) => {
        const server = createServer();
        servers.push(server);
        server.once('error', (error: NodeJS.ErrnoException) => {
          const why = error.code === 'EADDRINUSE' ? 'it is in use' : formatIoError(error);
          reject(new CommandError(ExitCode.Error, `cannot listen on port ${port}: ${why}; choose another --port`));
        });
        server.listen(port, '127.0.0.1', resolve);
      });
    return servers.map((server) => (server.address() as AddressInfo).port);
  } finally {
    await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  }
}

/**
 * Returns `count` consecutive free ports starting at `first`. Returns arbitrary free ports instead if `first` is 0, or
 * if the ports are in use and `first` is not fixed.
 * @throws CommandError
 */
export async function chooseFreePorts(
  count: number,
  { first, isFixed }: { readonly first: number; readonly isFixed: boolean },
): Promise<number[]> {
  const any = (): Promise<number[]> => probe(new Array<number>(count).fill(0));
  if (first === 0) return any();
  const row = probe(Array.from({ length: count }, (_, i) => first + i));
  return isFixed ? row : row.catch(any);
}
