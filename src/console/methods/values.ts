/** Shows values decoded, and lists the message types of a schema. */
import { parseJsonBytes } from '../bytes.ts';
import type { ConsoleResponse } from '../protocol.ts';
import { decodeValueToJson as renderValue, listSchemaMessageTypes } from '../values.ts';
import { type ConsoleRequest, requireStringField } from './request.ts';

export async function handleDecodeValue({ params }: ConsoleRequest<'render'>): Promise<ConsoleResponse<'render'>> {
  const value = parseJsonBytes(params.value, 'the value');
  return { json: await renderValue(value, params.as, { schema: params.schema ?? '', type: params.type ?? '' }) };
}

export async function handleListProtoTypes({ params }: ConsoleRequest<'types'>): Promise<ConsoleResponse<'types'>> {
  return { types: await listSchemaMessageTypes(requireStringField(params.schema, 'the schema')) };
}
