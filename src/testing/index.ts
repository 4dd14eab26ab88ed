/**
 * The package entry `tsetcd/testing`: a cluster in the test's own process, whose members can be stopped and cut off.
 *
 *   import { startCluster } from 'tsetcd/testing';
 *   const cluster = await startCluster({ members: 3 });
 *   await cluster.client.put('a', '1');
 *   await cluster.isolate(cluster.leader); // resolves when the others have a new leader
 *   await cluster.close();
 */
export { type ClusterOptions, startCluster, TestCluster } from './test-cluster.ts';
