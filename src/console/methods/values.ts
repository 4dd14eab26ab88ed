/** Shows values decoded, and lists the message types of a schema. */
import { parseJsonBytes } from '../bytes.ts';
import type { ConsoleResponse } from '../protocol.ts';
import { decodeValueToJson as renderValue, listSchemaMessageTypes } from '../values.ts';
import { type ConsoleRequest, requireStringField } from './request.ts';

export async function handleDecodeValue({ ask }: ConsoleRequest<'render'>): Promise<ConsoleResponse<'render'>> {
  const value = parseJsonBytes(ask.value, 'the value');
  return { json: await renderValue(value, ask.as, { schema: ask.schema ?? '', type: ask.type ?? '' }) };
}

export async function handleListProtoTypes({ ask }: ConsoleRequest<'types'>): Promise<ConsoleResponse<'types'>> {
  return { types: await listSchemaMessageTypes(requireStringField(ask.schema, 'the schema')) };
}
