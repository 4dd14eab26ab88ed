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
- reason: A corrected result. The field `n` now has quotes, since Helm and kubectl read it as false.
  part: tests
  release: '4f87a2f4'
  name: 'tests: test/system/cli/output.test.ts > CLI output options against tsetcd get --decode renders JSON and Kubernetes protobuf values'
  error: to contain
- reason: A corrected result. The field `n` now has quotes, since Helm and kubectl read it as false.
  part: tests
  release: '4f87a2f4'
  name: 'tests: test/system/cli/output.test.ts > CLI output options against etcd get --decode renders JSON and Kubernetes protobuf values'
  error: to contain
- reason: A corrected result. The field `n` now has quotes, since Helm and kubectl read it as false.
  part: clients
  release: '4f87a2f4'
  name: 'old-server: test/system/cli/output.test.ts > CLI output options against tsetcd get --decode renders JSON and Kubernetes protobuf values'
  error: to contain
- reason: A corrected result. The field `n` now has quotes, since Helm and kubectl read it as false.
  part: clients
  release: '4f87a2f4'
  name: 'old-server: test/system/cli/output.test.ts > CLI output options against etcd get --decode renders JSON and Kubernetes protobuf values'
  error: to contain
- reason: An addition. `everyMs` again accepts what 0.7.0 accepted, and a numeric string gives the right interval.
  part: tests
  release: '4f87a2f4'
  name: 'tests: test/integration/client/recipes/together.test.ts > runPeriodically rejects an interval that is a string'
  error: instead of rejecting
- reason: Corrected advice. `cluster init` prints the names of the members to add. The command still works without them.
  part: tests
  release: '4f87a2f4'
  name: 'tests: test/system/runbooks/add-members.test.ts > `setup.sh --add-members` regrows a cluster from one member that has moved'
  error: 'expected [ …(3) ] to deeply equal [ …(3) ]'
- reason: Corrected advice. The `rollback` that the mirror printed was refused, since it had no prefix.
  part: tests
  release: '4f87a2f4'
  name: "tests: test/integration/commands/tools/sync-mirror.test.ts > make-mirror logs the keys and the revision of other clients' writes that it undoes, but not the source's changes"
  error: to match
