// The pinned Bun that compiles the program. After changing it, run `npm run test:long -- --part compiled`.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { top } from '../lib/project.mjs';
import { unpackPinned } from './pinned-package.mjs';

export const bunVersion = '1.5.0';

const packages = {
  x64: {
    name: '@oven/bun-linux-x64',
    integrity: 'sha512-D42dKQKqEJGGJ7ECSHkF8BV2M/nTP6ZJPr1p1ph3LHo79R4WPicLRDewd9O7yLRnExExNmr033YebWE8INHAPg==',
  },
  arm64: {
    name: '@oven/bun-linux-aarch64',
    integrity: 'sha512-2wuCl4uzDRyEcce91YcO/znzgCJPHNQ4tWp8tA24hreFW0jVlOwochNZ4ikPQ7rLFuh13ZpnWj766m3JcrVYhQ==',
  },
};

/** The compiler cannot cross-compile, and the executable locks files through glibc. */
export const canCompile = () =>
  process.platform === 'linux' &&
  Object.hasOwn(packages, process.arch) &&
  process.report.getReport().header.glibcVersionRuntime !== undefined;

/** Writes Bun for this machine into a directory, and returns its path. */
export function unpackBun(dir) {
  const file = join(dir, 'bun');
  const pinned = { ...packages[process.arch], version: bunVersion };
  writeFileSync(file, unpackPinned(pinned, join(top, '.cache/bun'), 'bin/bun'), { mode: 0o755 });
  return file;
}
