import { expect, it } from 'vitest';
import { adviseOnConfigFile } from '../../../../src/server/config/file-advice.ts';

const advise = (message: string): unknown => adviseOnConfigFile(new Error(message), 'm.yml')['advice'];

it.each([
  'replace it: run tsetcd cluster replace c --name=c --peer-urls=http://10.0.0.3:2380 with the other endpoints',
  'The equivalent is: etcdctl member remove 1f; etcdutl snapshot restore db --name c --data-dir c.etcd',
])('a start-up error does not advise changing the configuration file if it says "%s"', (message) => {
  expect(advise(message)).toBeUndefined();
});

it.each([
  'give this one another --name; if it replaces that member, first run: tsetcd member remove 1f',
  'convert it with tsetcd util migrate-from-etcd --data-dir old --to new. Then change --name',
  'start it with tsetcd server --name c',
])('a start-up error names the key of a server flag if it says "%s"', (message) => {
  expect(advise(message)).toMatch(/in m.yml, with the keys name$/);
});
