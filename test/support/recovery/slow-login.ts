/** Slows the logins at members in this process. */
import { onTestFinished, vi } from 'vitest';
import { LoginBackoff, loginDelayMsMax } from '../../../src/server/auth/login-backoff.ts';

/** Until the test ends, each login waits as long as it can after other clients' failures. */
export function delayLogins(): void {
  const { enter } = LoginBackoff.prototype;
  const spy = vi.spyOn(LoginBackoff.prototype, 'enter').mockImplementation(function (this: LoginBackoff, attempt) {
    setTimeout(() => enter.call(this, attempt), loginDelayMsMax + 100);
    return true;
  });
  onTestFinished(() => spy.mockRestore());
}
