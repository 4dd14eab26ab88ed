import { expect, it } from 'vitest';
import { editHiddenText } from '../../../../src/commands/process/password.ts';

it.each(['oops\x15pw', 'pä\x7fw', 'p😀\bw', 'oops \x17pw', '\x7fpw'])(
  'the password prompt applies the editing keys in %j',
  (keys) => {
    expect([...keys].reduce(editHiddenText, '')).toBe('pw');
  },
);
