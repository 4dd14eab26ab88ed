// Runs before each test file, so that these hooks enclose those of the file.
import { afterAll, afterEach, beforeEach } from 'vitest';
import { beginTest, endFile, endTest } from './teardown.ts';

beforeEach(beginTest);
afterEach(endTest);
afterAll(endFile);
