# Accepted differences from a release. Only a corrected wrong result or an addition belongs here. An entry excuses one
# difference, and fails the run if that difference does not occur.
#   reason   why no working program is affected
#   part     the part of `npm run test:release` that reports it
#   release  the commit that it differs from
#   name     its whole name, as reported
#   ceiling  for a figure: the highest accepted value
#   error    for a test: a text that its error must contain
- reason: The Lock calls wait out the stall of 8 s and are granted. In 0.2.0, all of them failed.
  part: loads
  release: '15ac1c8d'
  name: disk-stall lockP99Ms
  ceiling: 12000
- reason: An addition. The work of `withLock` gets a signal as a second argument, which it need not declare.
  part: surface
  release: '384de74e'
  name: 'type changed or removed: tsetcd withLock(3): needs 1 arguments'
- reason: An internal function, which the package does not export, returns its problems as values. Their text is unchanged.
  part: tests
  release: '384de74e'
  name: 'tests: test/integration/commands/backup/prune.test.ts > cleanup keeps a backup that lost its manifest in storage that had refused deletes'
  error: 'expected [ { …(2) } ] to deeply equal [ Array(1) ]'
- reason: >-
    Corrected advice. The test picks `member add d` out of the next steps that `cluster init` prints. That command could
    use dead endpoints, or name a member that had only moved, so `setup.sh --add-members` replaces it. Running all
    printed commands, as the runbook says, still grows the cluster.
  part: tests
  release: '384de74e'
  name: 'tests: test/system/runbooks/cluster-life.test.ts > the production cluster survives a bad setting, power cuts, missing volumes, quorum loss and the loss of all machines'
  error: waited three minutes for d to join
