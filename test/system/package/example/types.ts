// Compile-time checks of the types that a view infers. This file is never run.
import type { Client, View } from 'tsetcd';
import { startCluster } from 'tsetcd/testing';
import * as v from 'valibot';

type Same<A, B> = (<X>() => X extends A ? 1 : 2) extends <X>() => X extends B ? 1 : 2 ? true : false;
const valuesAre =
  <Wanted>() =>
  <T>(_view: View<T>, _proof: Same<T, Wanted>): void => {};

export async function infer(): Promise<void> {
  const client: Client = (await startCluster()).client;
  valuesAre<string>()(await client.view('a/'), true);
  valuesAre<number>()(await client.view('a/', { parse: Number }), true);
  valuesAre<number>()(await client.view('a/', { parse: async (text) => text.length }), true);
  valuesAre<{ max: number }>()(
    await client.view('a/', { schema: v.object({ max: v.number() }), onChange: (c) => c.changes[0]?.value?.max }),
    true,
  );
}
