# Accepted differences from a release. Only a corrected wrong result or an addition belongs here. An entry excuses one
# difference, and fails the run if that difference does not occur.
#   reason   why no working program is affected
#   part     the part of `npm run test:release` that reports it
#   release  the commit that it differs from
#   name     its whole name, as reported
#   ceiling  for a figure: the highest accepted value
#   error    for a test: a text that its error must contain
- reason: The script's fail-back discarded a write that the primary had acknowledged. That now needs --force.
  part: tests
  release: '881dc391'
  name: 'tests: test/system/runbooks/runbooks.test.ts > runbook fail-over runs successfully against real processes'
  error: 'writes that never reached the source: 1'
- reason: A template with the number 09 renders again, as in 0.2.0. Today's copy of the test checks all other inputs.
  part: tests
  release: '881dc391'
  name: "tests: test/system/cli/go-templates/differential.test.ts > random templates give Go's result or an error with a line (seed 1)"
  error: 'to deeply equal []'
- reason: A port in use was logged as a failed discovery. Under the name etcd, the message is still etcd's.
  part: tests
  release: '881dc391'
  name: 'tests: test/integration/commands/server/run-lifecycle.test.ts > a member that fails to start makes tsetcd log a fatal error and exit on Error: x'
  error: 'discovery failed'
- reason: Any process may release a barrier, as in 0.2.0 and etcd. 0.3.0 ignored the release.
  part: tests
  release: '881dc391'
  name: 'tests: test/integration/client/concurrency/release.test.ts > the next holder keeps its Barrier after repeated and cancelled releases by an object with the same session'
  error: 'expected +0 to be 1'
- reason: Any process may release a barrier, as in 0.2.0 and etcd. 0.3.0 ignored the release.
  part: tests
  release: '881dc391'
  name: 'tests: test/integration/client/concurrency/release.test.ts > the next holder keeps its Barrier after repeated and cancelled releases by an object with the same lease'
  error: 'expected +0 to be 1'
- reason: Any process may release a barrier, as in 0.2.0 and etcd. 0.3.0 ignored the release.
  part: tests
  release: '881dc391'
  name: 'tests: test/integration/client/concurrency/release.test.ts > the next holder keeps its Barrier after a release that times out, by an object whose key was deleted'
  error: 'expected +0 to be 1'
- reason: The diagnostic is a sentence, with the same exit status. Under the name etcdctl, it is still etcdctl's JSON line.
  part: tests
  release: '881dc391'
  name: 'tests: test/integration/commands/cli/run.test.ts > ETCDCTL_* environment variables cause a fatal error when the same flag is also given'
  error: 'is not valid JSON'
- reason: A printed command with an unquoted IPv6 URL failed in zsh.
  part: tests
  release: '881dc391'
  name: 'tests: test/integration/commands/cluster/commands.test.ts > adding or replacing a member prints shell-quoted commands that start the new member'
  error: "to contain '--join http://localhost:2379,'"
- reason: The Lock calls wait out the stall of 8 s and are granted. In 0.2.0, all of them failed.
  part: loads
  release: '15ac1c8d'
  name: disk-stall lockP99Ms
  ceiling: 12000
