/** `--auth-token=` with an empty value: no logins; users are identified by certificate only. */
import { errors, type Status } from '../../api/status.ts';
import { StatelessTokenProvider } from './token-provider.ts';

export class NoopTokenProvider extends StatelessTokenProvider {
  assign(): { error: Status; token: () => string } {
    return { error: errors.authFailed, token: () => '' };
  }

  /** No token is valid. */
  info(): undefined {}
}
