// The frame codec of `ws`, which its published types leave out.
declare module 'ws' {
  import type { Writable } from 'node:stream';

  export class Receiver extends Writable {
    constructor(options: {
      isServer: boolean;
      maxPayload: number;
      maxFragments: number;
      maxBufferedChunks: number;
      skipUTF8Validation: boolean;
    });
  }
  export const Sender: {
    frame(payload: Uint8Array, options: { fin: boolean; opcode: number; mask: boolean }): Uint8Array[];
  };
}
