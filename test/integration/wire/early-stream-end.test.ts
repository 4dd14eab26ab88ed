// A client hands out streams through a promise, so a stream may end before its owner has set `onEnd`.
import { expect, it, vi } from 'vitest';
import { Watch } from '../../../src/api/gen/methods.ts';
import { Code, connect } from '../../../src/client/index.ts';
import { DenialReportingChannel } from '../../../src/commands/cli/errors/denial.ts';
import { freePorts } from '../../support/member.ts';
import { nextTurn } from '../../support/wait.mjs';

it.for([
  ['grpc-js', { transport: 'grpc-js' }],
  ['the builtin transport', { transport: 'builtin' }],
  ["the command line's channel", { connect: (target, options) => new DenialReportingChannel({ target, options }) }],
])('a stream over %s reports once that it could not be opened', async ([, options], context) => {
  const [port] = await freePorts(1);
  const client = connect({ endpoints: [`127.0.0.1:${port}`], ...options });
  context.onTestFinished(() => client.close());
  const { stream } = await client.connection.stream(Watch.watch, { signal: AbortSignal.abort() });
  const onEnd = (stream.onEnd = vi.fn());
  await nextTurn();
  expect(onEnd.mock.calls).toMatchObject([[{ code: Code.Canceled }]]);
});
