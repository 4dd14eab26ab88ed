/** The file readers advise the flags of `tsetcd import`. In the console, their errors name the dialog's controls. */
import { OperationError } from '../base/operation-error.ts';

const controlsByFlag: readonly (readonly [string, string])[] = [
  ['choose a parser with --format', 'choose a parser under Format'],
  ['pass --flatten to `import` or `apply`', 'select Flatten'],
  ['; to store the file as one value, use `apply --format raw --one --to KEY`', ''],
  ['to YAML for --flatten', 'to YAML and select Flatten'],
];

export function nameImportControls(error: unknown): unknown {
  if (error instanceof OperationError)
    for (const [flag, control] of controlsByFlag) error.message = error.message.replaceAll(flag, control);
  return error;
}
