import { expect, it } from 'vitest';
import { checkJoinableClusterVersion } from '../../../../src/server/membership/remote-cluster.ts';
import { mentioning } from '../../../support/error-reason.ts';

it.each(['3.6.0', '3.6.9', '3.7.0', '3.8.0', '4.0.0', '3.0.0'])(
  'checkJoinableClusterVersion accepts cluster version %s',
  (version) => {
    expect(checkJoinableClusterVersion(version)).toBeUndefined();
  },
);

it.each(['3.5.0', '3.4.37', '3.1.0', '2.3.0'])(
  'checkJoinableClusterVersion asks to upgrade a %s cluster to 3.6 first',
  (version) => {
    expect(checkJoinableClusterVersion(version)).toEqual(mentioning(` ${version.slice(0, 3)}`, ' 3.6'));
  },
);
