import { expect, it } from 'vitest';
import { parsePsOutput } from '../../../../src/host/platform/process-table.ts';

it('parsePsOutput reads parents, zombies, start times and names with spaces', () => {
  const [app, zombie] = parsePsOutput(
    '  501     1   501 Ss   Fri Jan  8 12:00:00 2027     /Applications/My App 2027\n' +
      '  502   501   501 Z+   Fri Jan  8 12:00:01 2027 sh\n',
  );
  expect(app).toMatchObject({ pid: 501, parent: 1, group: 501, name: '/Applications/My App 2027', hasExited: false });
  expect(zombie).toMatchObject({ pid: 502, parent: 501, hasExited: true, startTicks: app!.startTicks + 1000 });
});
