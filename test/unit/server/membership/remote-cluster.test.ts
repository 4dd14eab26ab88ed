import { expect, it } from 'vitest';
import { checkJoinableClusterVersion } from '../../../../src/server/membership/remote-cluster.ts';
import { mentioning } from '../../../support/error-reason.ts';

it.each(['3.6.0', '3.6.9', '3.7.0', '3.8.0', '4.0.0', '3.0.0'])('a cluster of version %s may be joined', (version) => {
  expect(checkJoinableClusterVersion(version)).toBeUndefined();
});

it.each(['3.5.0', '3.4.37', '3.1.0', '2.3.0'])('a cluster of version %s is to be upgraded first', (version) => {
  expect(checkJoinableClusterVersion(version)).toEqual(mentioning(` ${version.slice(0, 3)}`, ' 3.6'));
});
