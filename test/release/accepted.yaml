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
- reason: The diagnostic now names the URL and what is wrong with it.
  part: tests
  release: '384de74e'
  name: 'tests: test/integration/server/peer/peer-client-requests.test.ts > PeerClient fails a request to an invalid URL and switches to the next URL'
  error: 'cannot be dialled'
- reason: The error now has the text that etcdctl prints.
  part: tests
  release: '384de74e'
  name: 'tests: test/unit/commands/cluster/peer-urls.test.ts > checkPeerUrls rejects "http://a:1:x"'
  error: 'invalid port'
