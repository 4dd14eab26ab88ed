/** Runs `tsetcd gateway` and `tsetcd grpc-proxy`, also through a link named `etcd`. */
import { withoutTsetcdOnly, type CommandSpec } from '../cli/spec.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { runCommandTree } from '../cli/run.ts';
import { proxyRootCommand, type GatewayFlags, type GrpcProxyFlags } from './commands.ts';

/** Runs one command line. A proxy runs until a signal; after any other command, the process exits. */
export async function runProxy(
  program: string,
  argv: readonly string[],
  env: NodeJS.ProcessEnv = process.env,
): Promise<void> {
  const own = program !== 'etcd';
  const root = withRuns(proxyRootCommand, {
    gateway: async (inv) => (await import('./gateway-start.ts')).startGateway(inv),
    'grpc-proxy': async (inv) => (await import('./grpc-proxy-start.ts')).startGrpcProxy(inv),
  });
  // When invoked as etcd, tsetcd's own flags do not exist.
  const known = own ? root : { ...root, commands: (root.commands ?? []).map(withoutTsetcdOnly) };
  const code = await runCommandTree({ name: program, root: known, globals: [], env }, argv);
  // Reached only if no proxy is running, since a running proxy never returns.
  process.exit(code);
}

type Run = (inv: CommandInvocation<GatewayFlags & GrpcProxyFlags>) => Promise<number>;

function withRuns(root: CommandSpec, runs: Readonly<Record<string, Run>>): CommandSpec {
  const commands = (root.commands ?? []).map((c) => {
    const run = runs[c.name];
    return {
      ...c,
      commands: (c.commands ?? []).map((sub) => (run === undefined ? sub : ({ ...sub, run } as CommandSpec))),
    };
  });
  return { ...root, commands };
}
