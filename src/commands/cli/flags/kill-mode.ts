/** `--kill-mode`, for the commands that supervise a process. */
import { quote } from '../../../base/text/quote.ts';
import { badArgsError } from '../../process/exit.ts';
import type { SupervisorOptions } from '../../process/supervisor.ts';
import type { FlagSpec } from '../spec.ts';

export const killModeFlag = {
  name: 'kill-mode',
  type: 'string',
  value: 'MODE',
  default: 'control-group',
  usage:
    'which processes get the stop signal: control-group (all) or mixed (the main one; the others are killed once it has exited)',
  complete: ['control-group', 'mixed'],
  tsetcdOnly: true,
} as const satisfies FlagSpec;

export function parseKillMode(text: string): SupervisorOptions['killMode'] {
  if (text === 'control-group' || text === 'mixed') return text;
  throw badArgsError(`--kill-mode takes control-group or mixed, not ${quote(text)}`);
}
