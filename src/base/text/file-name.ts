import { OperationError } from '../operation-error.ts';
import { quote } from './quote.ts';

/**
 * The runtime replaces the bytes of a file name that are not UTF-8, and would then open or create another file.
 * @param name  with such bytes as `bytesToArgument` keeps them
 * @throws OperationError
 */
export function checkFileName(name: string): void {
  if (!name.isWellFormed())
    throw new OperationError('io', `the file name ${quote(name)} is not valid UTF-8: use another name`, {
      reason: 'invalidUtf8',
    });
}
