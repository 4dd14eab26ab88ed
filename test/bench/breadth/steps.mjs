// Steps that the jobs of `breadth` share.
import { freePorts } from '../../support/free-ports.mjs';
import { sleep } from '../../support/wait.mjs';

export async function carryOut(via, batch) {
  const { revision } = JSON.parse(await via.console('plan', batch));
  await via.console('carryOut', { id: batch.what, batch, revision });
}

export async function throughProxy(via, start, line) {
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const during = () => via.command(`${line} --endpoints ${address} --dial-timeout 30s --command-timeout 60s`);
  await via.command(`${start} --endpoints ${via.endpoint} --listen-addr ${address}`, { during });
}

export async function mirror(via, standby, command, name, keys) {
  const range = { key: btoa(`${name}/`), range_end: btoa(`${name}0`), count_only: true };
  async function during(child) {
    while (child.exitCode === null && !child.killed && !((await standby.ask('kv/range', range)).count >= keys))
      await sleep(200);
  }
  await via.command(`${command} --prefix ${name}/ ${standby.endpoint}`, { during });
}

export const download = async (via, request) => via.download(JSON.parse(await via.console('ticket', request)).path);
