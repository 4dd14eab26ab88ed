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
- reason: The warning needed a hidden property or a Proxy, which changed correct programs.
  part: tests
  release: '8fac9580'
  name: 'tests: test/integration/client/javascript-slips.test.ts > lease.id causes one warning with the right form'
  error: 'expected [] to'
- reason: The warning needed a hidden property or a Proxy, which changed correct programs.
  part: tests
  release: '8fac9580'
  name: 'tests: test/integration/client/javascript-slips.test.ts > a lease that was not awaited causes one warning with the right form'
  error: 'expected [] to'
- reason: The warning needed a hidden property or a Proxy, which changed correct programs.
  part: tests
  release: '8fac9580'
  name: 'tests: test/integration/client/javascript-slips.test.ts > a session that was not awaited causes one warning with the right form'
  error: 'expected [] to'
- reason: The warning needed a hidden property or a Proxy, which changed correct programs.
  part: tests
  release: '8fac9580'
  name: 'tests: test/integration/client/javascript-slips.test.ts > session.id causes one warning with the right form'
  error: 'expected [] to'
- reason: A prune that keeps no key adds a warning; its output and status are the same.
  part: tests
  release: '8fac9580'
  name: 'tests: test/integration/commands/scripting.test.ts > bulk changes `apply -f - --prune app/` writes nothing when it would exceed --max-deletes'
  error: 'keeps none'
- reason: A prune that keeps no key adds a warning; its output and status are the same.
  part: tests
  release: '8fac9580'
  name: 'tests: test/integration/commands/scripting.test.ts > bulk changes apply --atomic writes 110 keys and prunes in one revision'
  error: 'keeps none'
- reason: A prune that keeps no key adds a warning; its output and status are the same.
  part: tests
  release: '8fac9580'
  name: 'tests: test/integration/commands/scripting.test.ts > bulk changes apply --atomic writes 4093 keys and prunes in one revision'
  error: 'keeps none'
- reason: A dry run prints the conditions and operations after its earlier lines.
  part: tests
  release: '8fac9580'
  name: 'tests: test/integration/commands/access/context.test.ts > a protected cluster asks before a transaction deletes a range, but not a single key'
  error: 'would run a transaction'
- reason: The test calls an internal function, which now takes the declaration of a command.
  part: tests
  release: '8fac9580'
  name: 'tests: test/integration/commands/access/namespace.test.ts > all commands outside the table warn'
  error: 'path.parents'
- reason: The table lacks the new command `locks`.
  part: tests
  release: '8fac9580'
  name: 'tests: test/integration/commands/cli/printed-values.test.ts > control characters in terminal output are tested for every command that is not explicitly exempt'
  error: 'Array(113)'
- reason: The table lacks the new command `locks`.
  part: tests
  release: '8fac9580'
  name: 'tests: test/system/cli/contract.test.ts > the contract table has a row for every tsetcd-only command'
  error: "expected [ 'locks' ] to"
- reason: Tab offers one level at a time; it used to enter the first prefix.
  part: tests
  release: '8fac9580'
  name: 'tests: test/integration/commands/tools/completion-candidates.test.ts > shell completion offers the expected candidates for ["get",""]'
  error: "expected [ 'app/'"
- reason: Tab offers one level at a time; it used to enter the first prefix.
  part: tests
  release: '8fac9580'
  name: 'tests: test/integration/commands/tools/completion-candidates.test.ts > shell completion offers the expected candidates for ["role","grant-permission","reader","read","a"]'
  error: "expected [ 'app/'"
