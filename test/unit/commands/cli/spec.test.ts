import { expect, it } from 'vitest';
import { globalFlags } from '../../../../src/commands/cli/flags/globals.ts';
import { runCommandTree } from '../../../../src/commands/cli/run.ts';
import { defineCommand, findTrait, withoutTsetcdOnly } from '../../../../src/commands/cli/spec.ts';

it.each([
  { type: 'int', text: '7', value: 7 },
  { type: 'string', text: undefined, value: '' },
  { type: 'strings', text: 'a,b', value: ['a', 'b'] },
  { type: 'duration', text: '2s', value: 2000 },
  { type: 'bool', text: 'true', value: true },
])('a $type flag that etcdctl lacks reads as its default under that name', async ({ type, text, value }) => {
  const flag = (name) => [{ name, type, default: text, usage: '', tsetcdOnly: true }];
  let seen;
  const command = defineCommand({
    name: 'list',
    summary: '',
    flags: flag('own'),
    run({ flags }) {
      seen = {
        own: flags[type]('own'),
        inherited: flags[type]('inherited'),
        global: flags.string('namespace'),
        isAccepted: flags.has('own') || flags.has('inherited'),
      };
    },
  });
  const root = withoutTsetcdOnly({ name: '', summary: '', persistentFlags: flag('inherited'), commands: [command] });
  await runCommandTree({ name: 'etcdctl', root, globals: globalFlags, env: {} }, ['list']);
  expect(seen).toEqual({ own: value, inherited: value, global: '', isAccepted: false });
});

it("a command inherits its group's traits, unless it declares its own", () => {
  const path = { parents: [{ namespace: 'cluster-wide', permission: 'root' }], spec: { namespace: 'applied' } };
  expect(findTrait(path, 'namespace')).toBe('applied');
  expect(findTrait(path, 'permission')).toBe('root');
});
