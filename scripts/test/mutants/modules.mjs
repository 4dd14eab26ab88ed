// Lists the tests that cover each module, in waves. A later wave runs only if the mutant survives the earlier ones.

/**
 * `near`: the module's own unit tests. `wide`: other fast in-process tests. `built`: tests of the built program, which
 * take seconds to minutes. `near` and `wide` run only the files that import the mutated source, directly or indirectly.
 * Command-line tests import all commands, so FOLDER narrows them to the source's directory within its module. Paths are
 * prefixes under `test`, `test/unit` or `test/integration`.
 */
export const modules = {
  base: { near: ['base'], wide: ['unit', 'integration', 'datadriven'], built: ['conformance/api/kv'] },
  raft: { near: ['raft', 'datadriven'], wide: ['server/consensus'], built: ['simulation/seeds-1'] },
  api: { near: ['api'], wide: ['server/apply', 'server/services', 'wire', 'client'], built: ['conformance/api'] },
  wire: {
    near: ['wire', 'conformance/wire'],
    wide: ['client', 'server/services', 'server/proxy'],
    built: ['conformance/api/server'],
  },
  client: {
    near: ['client'],
    wide: ['server/proxy', 'server/server', 'server/embed', 'server/listening'],
    built: ['system/cli/extensions', 'system/robustness/failover'],
  },
  host: {
    near: ['host'],
    wide: ['server/server', 'server/embed', 'server/listening'],
    built: ['system/processes/log-lines', 'smoke/server'],
  },
  commands: {
    near: ['commands/FOLDER'],
    wide: ['commands', 'conformance/cli'],
    built: ['system/cli/extensions', 'system/cli/terminal'],
  },
  backup: { near: ['backup'], wide: ['commands/backup'], built: ['system/cli/backup'] },
  ops: {
    near: ['ops'],
    wide: ['commands/cluster', 'commands/server', 'commands/cert'],
    built: ['system/cli/extensions'],
  },
  bulk: { near: ['bulk'], wide: ['commands/data', 'console'], built: ['system/cli/extensions'] },
  'server/config': {
    near: ['server/config'],
    wide: ['server/server', 'server/embed', 'server/listening'],
    built: ['conformance/surface/flags-table'],
  },
  store: {
    near: ['store', 'system/store'],
    wide: ['server/bootstrap', 'server/offline'],
    built: ['simulation/seeds-1'],
  },
  'server/wal': { near: ['server/wal'], wide: ['server/bootstrap', 'server/offline'], built: ['simulation/seeds-1'] },
  'server/snap': { near: ['server/snap'], wide: ['server/bootstrap', 'server/offline'], built: ['simulation/seeds-1'] },
  'server/mvcc': {
    near: ['server/mvcc'],
    wide: ['server/apply', 'server/services'],
    built: ['conformance/api/kv', 'conformance/api/watch-lease'],
  },
  'server/lease': {
    near: ['server/lease'],
    wide: ['server/apply', 'server/services'],
    built: ['conformance/api/watch-lease'],
  },
  'server/auth': {
    near: ['server/auth'],
    wide: ['server/apply', 'server/services'],
    built: ['conformance/api/auth', 'system/etcd/auth/jwt'],
  },
  'server/membership': {
    near: ['server/membership'],
    wide: ['server/consensus', 'server/bootstrap'],
    built: ['conformance/api/server'],
  },
  'server/alarm': { near: ['server/alarm'], wide: ['server/apply'], built: ['conformance/api/server'] },
  'server/txn': { near: ['server/txn'], wide: ['server/apply', 'server/services'], built: ['conformance/api/kv'] },
  'server/apply': {
    near: ['server/apply'],
    wide: ['server/services', 'server/consensus'],
    built: ['conformance/api/kv', 'conformance/api/server'],
  },
  'server/consensus': {
    near: ['server/consensus'],
    wide: ['server/server', 'server/embed', 'server/listening'],
    built: ['simulation/seeds-1', 'conformance/api/server'],
  },
  'server/fencing': { near: ['server/fencing'], wide: ['server/bootstrap'], built: ['simulation/fencing'] },
  'server/peer': {
    near: ['server/peer'],
    wide: ['security', 'system/security'],
    built: ['system/robustness/cluster', 'system/processes/removed-while-joining'],
  },
  'server/services': {
    near: ['server/services'],
    wide: ['server/server', 'server/embed', 'server/listening', 'server/proxy'],
    built: ['conformance/api'],
  },
  'server/http': {
    near: ['server/http'],
    wide: ['conformance/wire/http'],
    built: ['conformance/api/gateway', 'conformance/surface'],
  },
  'server/bootstrap': {
    near: ['server/bootstrap'],
    wide: ['server/offline', 'server/consensus'],
    built: ['system/processes/removed-while-joining', 'system/processes/discovery'],
  },
  'server/maintenance': {
    near: ['server/maintenance'],
    wide: ['server/consensus'],
    built: ['system/robustness/corruption'],
  },
  'server/offline': {
    near: ['server/offline'],
    wide: ['server/bootstrap'],
    built: ['system/cli/extensions', 'system/cli/terminal'],
  },
  'server/proxy': { near: ['server/proxy'], wide: [], built: ['system/processes/proxy-flags'] },
  'server/observe': { near: ['server/observe'], wide: ['server/services'], built: ['system/processes/tracing'] },
  'server/times': {
    near: ['server/times'],
    wide: ['server/services'],
    built: ['system/processes/revision-times-under-faults'],
  },
  server: {
    near: ['server/server', 'server/embed', 'server/listening', 'server/start'],
    wide: ['server/consensus', 'security/rules'],
    built: ['smoke/server', 'conformance/surface'],
  },
};

/** `mvcc` and `server/mvcc` name the same module. Undefined for an unknown one. */
export const findModuleByName = (name) => Object.keys(modules).find((r) => r === name || r === `server/${name}`);

/** The module of a file below src; the longest name wins. */
export function findModuleByFile(file) {
  return Object.keys(modules)
    .filter((r) => file.startsWith(`${r}/`))
    .sort((a, b) => b.length - a.length)[0];
}
