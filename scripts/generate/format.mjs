// Formats generated code as `npm run format` would.
import { readFileSync } from 'node:fs';
import { format } from 'oxfmt';

const options = JSON.parse(readFileSync(new URL('../../.oxfmtrc.json', import.meta.url), 'utf8'));

export async function formatTypeScript(source) {
  const { code, errors } = await format('generated.ts', source, options);
  if (errors.length > 0) throw new Error(`the generated code is not valid TypeScript: ${errors[0].message}`);
  return code;
}
