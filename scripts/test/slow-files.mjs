// The system tests that `.ci/run` leaves to `npm run test:long`, so that it stays under 45 minutes on two slow cores.
// `npm run test:system` includes them.
const namesByDirectory = {
  cli: 'backup backup-blocked-watch backup-buckets backup-continuous backup-partition cli doctor doctor-faults round-trip',
  console: 'actions authentication concurrent-use console interrupted-jobs live-updates tables values',
  docs: 'command-examples',
  etcd: 'client/recovery procedures snapshot/interchange',
  package: 'setups',
  platforms: 'windows',
  processes: 'join revision-times-under-faults',
  robustness:
    'chaos/failpoint-sweep drill floods kill-points larger-clusters login-storm random-bytes sizes slow-snapshot soak wal-corruption',
  runbooks: 'runbooks',
  store: 'bitflip crash',
};

export const slowFiles = Object.entries(namesByDirectory).flatMap(([directory, names]) =>
  names.split(' ').map((name) => `test/system/${directory}/${name}.test.ts`),
);
