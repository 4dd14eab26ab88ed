import { Auth } from '../../api/gen/methods.ts';
import { findEtcdErrorName, type RpcCaller } from '../txn-splitter.ts';

/** Enables authentication, after granting the root role to the root user if it is missing. */
export async function enableAuth(caller: RpcCaller): Promise<void> {
  try {
    await caller.call(Auth.authEnable, {});
  } catch (error) {
    if (findEtcdErrorName(error) !== 'rootRoleNotExist') throw error;
    await caller.call(Auth.roleAdd, { name: 'root' }).catch((failure: unknown) => {
      if (findEtcdErrorName(failure) !== 'roleAlreadyExist') throw failure;
    });
    await caller.call(Auth.userGrantRole, { user: 'root', role: 'root' });
    await caller.call(Auth.authEnable, {});
  }
}
