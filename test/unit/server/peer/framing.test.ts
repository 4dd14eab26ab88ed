import { describe, expect, it } from 'vitest';
import { MessageCodec } from '../../../../src/api/gen/raftpb.ts';
import { ProtoDecodeError } from '../../../../src/api/proto-io.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { type Entry, type Message, MessageType } from '../../../../src/raft/types.ts';
import {
  createPeerStreamDecoder,
  createPeerStreamEncoder,
  PeerStreamFrameError,
} from '../../../../src/server/peer/framing.ts';

const ends = { local: 2n, remote: 1n };

function message(init: Partial<Message>): Message {
  return { ...MessageCodec.create(), from: 1n, to: 2n, ...init };
}

function entries(from: number, n: number, term: number, random?: SeededRandom): Entry[] {
  return Array.from({ length: n }, (_, i) => ({
    Type: 0,
    Term: term,
    Index: from + i,
    Data: random?.bytes(random.u32() % 300) ?? new Uint8Array([i]),
  }));
}

function readAll(kind: 'message' | 'msgapp', bytes: Uint8Array, sizes: (at: number) => number): Message[] {
  const decoder = createPeerStreamDecoder(kind, ends);
  const out: Message[] = [];
  for (let at = 0; at < bytes.length;) {
    const n = sizes(at);
    decoder.push(bytes.slice(at, at + n), (m) => out.push(m));
    at += n;
  }
  return out;
}

/** Formats a message as a string, so that long lists of messages are quick to compare. */
const plain = (m: Message): string =>
  [
    m.type,
    m.from,
    m.to,
    m.term,
    m.logTerm,
    m.index,
    m.commit,
    m.reject,
    hex(m.context),
    ...m.entries.map((e) => `${e.Type}/${e.Term}/${e.Index}/${hex(e.Data)}`),
  ].join(' ');
const hex = (b: Uint8Array): string => Buffer.from(b).toString('hex');

describe('message stream framing', () => {
  it('encodes the link heartbeat as etcd does', () => {
    const encoder = createPeerStreamEncoder('message');
    encoder.heartbeat();
    const bytes = Buffer.concat(encoder.take());
    expect(Buffer.from(bytes).toString('hex')).toBe('00000000000000020808');
    expect(readAll('message', bytes, () => 1)).toEqual([]);
  });

  it('round-trips messages split into chunks of any size', () => {
    const random = new SeededRandom(4);
    const sent: Message[] = [];
    const encoder = createPeerStreamEncoder('message');
    for (let i = 0; i < 200; i++) {
      const m = message({
        type: random.u32() % 19,
        term: random.u32() % 9,
        index: random.u32(),
        commit: random.u32() % 1000,
        entries: entries(random.u32() % 100, random.u32() % 4, 3, random),
        context: random.bytes(random.u32() % 20),
        reject: random.u32() % 2 === 0,
      });
      sent.push(m);
      encoder.message(m);
      if (i % 7 === 0) encoder.heartbeat();
    }
    const bytes = Buffer.concat(encoder.take());
    for (const size of [1, 7, 64, 1000, bytes.length]) {
      expect(readAll('message', bytes, () => size).map(plain)).toEqual(sent.map(plain));
    }
    expect(readAll('message', bytes, () => 1 + (random.u32() % 500)).map(plain)).toEqual(sent.map(plain));
  });

  it('S-031: rejects oversized frames and invalid protobuf', () => {
    const huge = Buffer.alloc(8);
    huge.writeBigUInt64BE(512n * 1024n * 1024n + 1n);
    expect(() => createPeerStreamDecoder('message', ends).push(huge, () => {})).toThrow(PeerStreamFrameError);
    expect(() =>
      createPeerStreamDecoder('message', ends).push(Buffer.from('0000000000000002ffff', 'hex'), () => {}),
    ).toThrow(ProtoDecodeError);
  });
});

describe('msgapp stream framing', () => {
  it("encodes appends in etcd's wire format", () => {
    const encoder = createPeerStreamEncoder('msgapp');
    encoder.heartbeat();
    encoder.message(
      message({ type: MessageType.MsgApp, term: 3, logTerm: 2, index: 5, entries: entries(6, 2, 3), commit: 4 }),
    );
    const first = Buffer.concat(encoder.take());
    expect(first[0]).toBe(0);
    expect(first[1]).toBe(2);
    encoder.message(message({ type: MessageType.MsgApp, term: 3, logTerm: 3, index: 7, commit: 7 }));
    expect(Buffer.concat(encoder.take()).toString('hex')).toBe('0100000000000000000000000000000007');
    encoder.message(
      message({ type: MessageType.MsgApp, term: 3, logTerm: 3, index: 7, entries: entries(8, 1, 3), commit: 7 }),
    );
    const third = Buffer.concat(encoder.take()).toString('hex');
    expect(third).toMatch(/^010000000000000001000000000000000[0-9a-f]/);
    expect(third).toMatch(/0000000000000007$/);
  });

  it('round-trips appends across term and index changes, in chunks of any size', () => {
    const random = new SeededRandom(9);
    const sent: Message[] = [];
    const encoder = createPeerStreamEncoder('msgapp');
    let term = 1;
    let index = 0;
    for (let i = 0; i < 300; i++) {
      const jump = random.u32() % 12 === 0;
      if (jump) {
        term += random.u32() % 2;
        index = random.u32() % 1000;
      }
      const list = entries(index + 1, random.u32() % 5, term, random);
      const m = message({
        type: MessageType.MsgApp,
        term,
        logTerm: jump ? Math.max(1, term - 1) : term,
        index,
        entries: list,
        commit: random.u32() % 1000,
      });
      sent.push(m);
      encoder.message(m);
      index += list.length;
      if (i % 9 === 0) encoder.heartbeat();
    }
    const bytes = Buffer.concat(encoder.take());
    for (const size of [1, 3, 100, bytes.length])
      expect(readAll('msgapp', bytes, () => size).map(plain)).toEqual(sent.map(plain));
  });

  it('rejects unknown record types and out-of-range numbers', () => {
    expect(() => createPeerStreamDecoder('msgapp', ends).push(Buffer.from([3]), () => {})).toThrow(
      PeerStreamFrameError,
    );
    expect(() =>
      createPeerStreamDecoder('msgapp', ends).push(Buffer.from('010000000100000000', 'hex'), () => {}),
    ).toThrow(PeerStreamFrameError);
    expect(() =>
      createPeerStreamDecoder('msgapp', ends).push(Buffer.from('010000000000000000ffffffffffffffff', 'hex'), () => {}),
    ).toThrow(PeerStreamFrameError);
  });

  it('accepts lengths and indexes exactly at the limits', () => {
    const number = (value: number): Buffer => {
      const bytes = Buffer.alloc(8);
      bytes.writeBigUInt64BE(BigInt(value));
      return bytes;
    };
    const none = (): void => expect.unreachable();
    const longest = number(512 * 1024 * 1024);
    createPeerStreamDecoder('message', ends).push(longest, none);
    createPeerStreamDecoder('msgapp', ends).push(Buffer.concat([Buffer.of(2), longest]), none);
    createPeerStreamDecoder('msgapp', ends).push(Buffer.concat([Buffer.of(1), number(1 << 20)]), none);
    expect(() =>
      createPeerStreamDecoder('msgapp', ends).push(Buffer.concat([Buffer.of(1), number((1 << 20) + 1)]), none),
    ).toThrow(PeerStreamFrameError);
    const commits: number[] = [];
    const commit = (value: bigint): Buffer => {
      const bytes = Buffer.alloc(17);
      bytes[0] = 1;
      bytes.writeBigUInt64BE(value, 9);
      return bytes;
    };
    createPeerStreamDecoder('msgapp', ends).push(commit(BigInt(Number.MAX_SAFE_INTEGER)), (m) =>
      commits.push(m.commit),
    );
    expect(commits).toEqual([Number.MAX_SAFE_INTEGER]);
    expect(() => createPeerStreamDecoder('msgapp', ends).push(commit(1n << 53n), none)).toThrow(PeerStreamFrameError);
  });

  it('throws only framing or decoding errors on random bytes', () => {
    const random = new SeededRandom(11);
    for (let i = 0; i < 3000; i++) {
      const kind = i % 2 === 0 ? 'message' : 'msgapp';
      const bytes = random.bytes(random.u32() % 60);
      // Give the random bytes a plausible header, so that they reach more of the decoder.
      if (kind === 'msgapp' && bytes.length > 0) bytes[0] = random.u32() % 3;
      for (let k = kind === 'msgapp' ? 1 : 0; k < Math.min(bytes.length, 8); k++)
        if (random.u32() % 3 !== 0) bytes[k] = 0;
      try {
        createPeerStreamDecoder(kind, ends).push(bytes, () => {});
      } catch (error) {
        if (!(error instanceof PeerStreamFrameError) && !(error instanceof ProtoDecodeError)) throw error;
      }
    }
  });
});

it.each(['message', 'msgapp'] as const)(
  'the %s stream encoder keeps a record intact when its buffer has to grow',
  (kind) => {
    const sent = message({ type: MessageType.MsgApp, term: 3, logTerm: 2, index: 5, commit: 4 });
    const beatBytes = kind === 'message' ? 10 : 1;
    // Fill the encoder to around the end of its initial 4096-byte buffer.
    for (let beats = Math.floor(4060 / beatBytes); beats * beatBytes <= 4100; beats++) {
      const encoder = createPeerStreamEncoder(kind);
      for (let i = 0; i < beats; i++) encoder.heartbeat();
      encoder.message(sent);
      const bytes = Buffer.concat(encoder.take());
      expect(readAll(kind, bytes, () => bytes.length).map(plain)).toEqual([plain(sent)]);
    }
  },
);

it('the stream decoder treats only a heartbeat from ID 0 to ID 0 as a link heartbeat', () => {
  const sent = [
    message({ type: MessageType.MsgHeartbeat, to: 0n }),
    message({ type: MessageType.MsgHeartbeat, from: 0n }),
    message({ type: MessageType.MsgProp, from: 0n, to: 0n }),
  ];
  const encoder = createPeerStreamEncoder('message');
  for (const m of sent) encoder.message(m);
  encoder.message(message({ type: MessageType.MsgHeartbeat, from: 0n, to: 0n }));
  const bytes = Buffer.concat(encoder.take());
  expect(readAll('message', bytes, () => bytes.length).map(plain)).toEqual(sent.map(plain));
});

it('the msgapp encoder passes on the data of large entries without a copy, between small ones', () => {
  const random = new SeededRandom(1);
  const sent = entries(1, 4, 3).map((entry, i) => ({ ...entry, Data: random.bytes([70_000, 10, 65_536, 200_000][i]) }));
  const encoder = createPeerStreamEncoder('msgapp');
  const append = { type: MessageType.MsgApp, term: 3, logTerm: 3, index: 0 };
  encoder.message(message(append));
  encoder.message(message({ ...append, entries: sent, commit: 2 }));
  const { bytes } = encoder;
  const parts = encoder.take();
  expect(sent.map(({ Data }) => parts.includes(Data))).toEqual([true, false, true, true]);
  expect([Buffer.concat(parts).length, encoder.bytes]).toEqual([bytes, 0]);
  const received: Message[] = [];
  createPeerStreamDecoder('msgapp', ends).push(Buffer.concat(parts), (m) => received.push(m));
  const hex = (m: Message) => Buffer.from(MessageCodec.encode(m)).toString('hex');
  expect(hex(received[1])).toBe(hex(message({ ...append, entries: sent, commit: 2 })));
});
