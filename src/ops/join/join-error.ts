import { BootstrapError } from '../../server/bootstrap/bootstrap.ts';

/** The cluster given by `--join` refuses this member, or cannot be reached. */
export class JoinError extends BootstrapError {}
