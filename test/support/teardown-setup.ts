// Installs the hooks of `teardown.ts`. This module loads before each test file, so they enclose the file's own hooks.
import { afterAll, afterEach, beforeEach } from 'vitest';
import { beginTest, endFile, endTest } from './teardown.ts';

beforeEach(beginTest);
afterEach(endTest);
afterAll(endFile);
