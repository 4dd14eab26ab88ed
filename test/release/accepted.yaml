# Accepted differences from a release. Only a corrected wrong result or an addition belongs here. An entry excuses one
# difference, and fails the run if that difference does not occur.
#   reason   why no working program is affected
#   part     the part of `npm run test:release` that reports it
#   release  the commit that it differs from
#   name     its whole name, as reported
#   ceiling  for a figure: the highest accepted value
#   error    for a test: a text that its error must contain
- reason: The campaign was elected after `resign` had resolved.
  part: tests
  release: '87ffd5db'
  name: 'tests: test/integration/client/concurrency/release.test.ts > a release while the key is being written lets a campaign continue'
  error: 'the wait was cancelled by unlock or resign'
- reason: An empty value is a warning, and an error only before a deletion.
  part: tests
  release: '87ffd5db'
  name: 'tests: test/integration/commands/cli/suspect-values.test.ts > refuses the empty value in `apply -f base.yaml --filename= --prune app/`'
  error: 'to match object'
- reason: An empty value is a warning, and an error only before a deletion.
  part: tests
  release: '87ffd5db'
  name: 'tests: test/integration/commands/cli/suspect-values.test.ts > refuses the empty value in `backup prune --from b --keep 7d --keep=`'
  error: 'to match object'
- reason: An empty value is a warning, and an error only before a deletion.
  part: tests
  release: '87ffd5db'
  name: 'tests: test/integration/commands/cli/suspect-values.test.ts > refuses the empty value in `backup restore --from b --backup=`'
  error: 'to match object'
- reason: An addition. `--to` was refused for a file without an exported prefix.
  part: tests
  release: '87ffd5db'
  name: 'tests: test/integration/commands/data/bulk-commands.test.ts > import --to replaces the exported prefix'
  error: 'to match object'
- reason: An addition. `watch a b c` was refused, and now watches `a`, as in etcdctl.
  part: tests
  release: '87ffd5db'
  name: 'tests: test/integration/commands/kv/pagination-and-revision-times.test.ts > interactive watch reports invalid commands and continues reading'
  error: 'to deeply equal'
- reason: An addition. The release's test reads today's help, but lacks the file that this new example needs.
  part: tests
  release: '87ffd5db'
  name: 'tests: test/system/docs/command-examples.test.ts > the example `tsetcd apply -f application.yml --flatten --to=shop/ --prune=shop/` works'
  error: 'application.yml: no such file'
- reason: An addition. The release's test reads today's help, but lacks the file that this new example needs.
  part: tests
  release: '87ffd5db'
  name: 'tests: test/system/docs/command-examples.test.ts > the example `tsetcd import application.yml --flatten --to=shop/` works'
  error: 'application.yml: no such file'
- reason: The Lock calls wait out the stall of 8 s and are granted. In 0.2.0, all of them failed.
  part: loads
  release: '15ac1c8d'
  name: disk-stall lockP99Ms
  ceiling: 12000
