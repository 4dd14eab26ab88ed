/** Checks the key of a permission as it is typed in the console, where a final `*` stands for a prefix. */
import { findPermissionMistake, type PermissionMistake } from '../bulk/auth/permission-checks.ts';

export const checkPermissionText = (text: string, separator: string): PermissionMistake | undefined =>
  findPermissionMistake(text.replace(/\*$/, ''), text.endsWith('*'), separator);
