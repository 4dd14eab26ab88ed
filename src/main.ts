/**
 * Starts a server: a member, the TCP gateway or the gRPC proxy. Loads only the code for that one;
 * called by `bin/tsetcd`.
 */
import { keepServerPipesBlocking } from './host/platform/shared-streams.ts';

/**
 * @param program  the name by which the program was invoked, without its directory
 * @param args  the arguments after the program's name
 */
export async function serve(program: string, args: readonly string[]): Promise<void> {
  keepServerPipesBlocking();
  if (args[0] === 'gateway' || args[0] === 'grpc-proxy') {
    const { runProxy } = await import('./commands/proxy/run.ts');
    return runProxy(program, args);
  }
  const { runServer } = await import('./commands/server/run.ts');
  return program === 'etcd' ? runServer('etcd', args) : runServer('tsetcd server', args.slice(1));
}
