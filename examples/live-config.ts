import type { Client } from 'tsetcd';
import { z } from 'zod';

const Limit = z.object({ max: z.number().int().positive() });

/** Returns a lookup that is always current. An invalid value is logged, and the last valid one stays in use. */
export async function openLimits(client: Client, log: (line: string) => void): Promise<(name: string) => number> {
  const limits = await client.view('limits/', { schema: Limit, onInvalid: (error) => log(error.message) });
  return (name) => limits.get(`limits/${name}`)?.max ?? 100;
}
