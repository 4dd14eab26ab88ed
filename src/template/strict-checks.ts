/** The mistakes for which a strict template fails, where another prints `<no value>` or takes the wrong branch. */
import { templateError, type TemplateValue } from './template-value.ts';

/** Functions that would turn a missing value into text. */
const printingFunctions = new Set(['print', 'println', 'printf', 'base64decode']);
export const comparingFunctions = new Set(['eq', 'ne', 'lt', 'le', 'gt', 'ge']);

/** @throws OperationError */
export function checkArguments(name: string, args: readonly TemplateValue[]): void {
  const present = args.filter((value) => value !== undefined && value !== null);
  if (printingFunctions.has(name) && present.length < args.length)
    throw templateError('a value to print is missing or null');
  if (!comparingFunctions.has(name)) return;
  const types = new Set(present.map((value) => (typeof value === 'bigint' ? 'number' : typeof value)));
  if (types.size > 1)
    throw templateError(
      `${name} cannot compare ${[...types].join(' with ')}; without --decode, all values are strings`,
    );
  if (name !== 'eq' && name !== 'ne' && (types.has('boolean') || types.has('object')))
    throw templateError(`${name} compares only numbers and strings`);
}

export function missingFieldError(parent: TemplateValue, name: string): Error {
  const hint = typeof parent === 'string' ? ' in a string; pass --decode to read the fields of values' : '';
  return templateError(`there is no field .${name}${hint}`);
}
