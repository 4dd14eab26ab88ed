// Patches an official Node binary to run on a machine with only glibc and the C++ run-time library. Strips its
// debugging information, and embeds the one libatomic function that it calls, since few systems have that library.

/**
 * Machine code for `bool __atomic_compare_exchange(size_t size, void *at, void *expected, void *wanted, int, int)`.
 * Supports only size 8, the only one that V8 uses; any other size crashes the program.
 */
const compareExchange = {
  // cmp $8,%rdi; jne 2f; mov (%rdx),%rax; mov (%rcx),%rcx; lock cmpxchg %rcx,(%rsi); jne 1f; mov $1,%eax; ret
  // 1: mov %rax,(%rdx); xor %eax,%eax; ret; 2: ud2
  x64: '4883ff087519488b02488b09f0480fb10e7506b801000000c348890231c0c30f0b',
  // cmp x0,#8; b.ne 3f; ldr x8,[x2]; ldr x9,[x3]; 1: ldaxr x10,[x1]; cmp x10,x8; b.ne 2f; stlxr w11,x9,[x1]; cbnz w11,1b; mov w0,#1; ret
  // 2: clrex; str x10,[x2]; mov w0,#0; ret; 3: udf #0
  arm64:
    '1f2000f1c1010054480040f9690040f92afc5fc85f0108eba100005429fc0bc8' +
    '8bffff3520008052c0035fd65f3f03d54a0000f900008052c0035fd600000000',
};
const library = 'libatomic.so.1';
const symbol = '__atomic_compare_exchange';

const loadable = 1;
const dynamicSegment = 2;
const executable = 1;
/** Tags of the dynamic section. */
const tag = {
  end: 0n,
  needed: 1n,
  strings: 5n,
  symbols: 6n,
  versions: 0x6ffffff0n,
  wanted: 0x6ffffffen,
  wantedCount: 0x6fffffffn,
};
/** The ELF version index of an unversioned symbol. */
const unversioned = 1;
const hidden = 2;

/** A 64-bit little-endian ELF file. */
class Elf {
  constructor(bytes) {
    if (bytes.readUInt32BE(0) !== 0x7f454c46 || bytes[4] !== 2 || bytes[5] !== 1)
      throw new Error('no 64-bit little-endian ELF file');
    this.bytes = bytes;
    const start = Number(bytes.readBigUInt64LE(32));
    this.segments = Array.from({ length: bytes.readUInt16LE(56) }, (_, i) => {
      const at = start + i * bytes.readUInt16LE(54);
      const number = (offset) => Number(bytes.readBigUInt64LE(at + offset));
      return {
        at,
        type: bytes.readUInt32LE(at),
        flags: bytes.readUInt32LE(at + 4),
        offset: number(8),
        address: number(16),
        size: number(32),
      };
    });
  }

  /** Converts a virtual address to a file offset. */
  offsetOf(address) {
    const segment = this.segments.find(
      (s) => s.type === loadable && address >= s.address && address < s.address + s.size,
    );
    if (segment === undefined) throw new Error(`nothing at 0x${address.toString(16)}`);
    return address - segment.address + segment.offset;
  }

  text(at) {
    return this.bytes.toString('latin1', at, this.bytes.indexOf(0, at));
  }

  /** The entries of the dynamic section, each with its offset, tag and value. */
  dynamic() {
    const { offset, size } = this.segments.find((s) => s.type === dynamicSegment);
    const all = Array.from({ length: size / 16 }, (_, i) => {
      const at = offset + i * 16;
      return { at, tag: this.bytes.readBigUInt64LE(at), value: Number(this.bytes.readBigUInt64LE(at + 8)) };
    });
    return all.slice(0, all.findIndex((e) => e.tag === tag.end) + 1);
  }
}

/**
 * Removes everything after the last segment, which the loader never reads: symbols, debugging information and the
 * section table.
 */
export function strip(bytes) {
  const { segments } = new Elf(bytes);
  const end = Math.max(...segments.map((s) => s.offset + s.size));
  const out = Buffer.from(bytes.subarray(0, end));
  out.writeBigUInt64LE(0n, 40);
  out.writeUInt16LE(0, 60);
  out.writeUInt16LE(0, 62);
  return out;
}

/** Libraries that the loader must find. */
export function neededLibraries(bytes) {
  const elf = new Elf(bytes);
  const entries = elf.dynamic();
  const strings = elf.offsetOf(entries.find((e) => e.tag === tag.strings).value);
  return entries.filter((e) => e.tag === tag.needed).map((e) => elf.text(strings + e.value));
}

/** `x64` or `arm64`. */
export function architecture(bytes) {
  return { 62: 'x64', 183: 'arm64' }[bytes.readUInt16LE(18)];
}

/**
 * Embeds `__atomic_compare_exchange` in the binary and removes libatomic from its required libraries. Modifies `bytes`.
 */
export function withoutLibatomic(bytes) {
  if (!neededLibraries(bytes).includes(library)) return;
  const elf = new Elf(bytes);
  const entries = elf.dynamic();
  const value = (wanted) => entries.find((e) => e.tag === wanted).value;
  const strings = elf.offsetOf(value(tag.strings));

  // Place the code in the unused end of the executable segment's last page.
  const code = Buffer.from(compareExchange[architecture(bytes)], 'hex');
  const segment = elf.segments.find((s) => s.type === loadable && (s.flags & executable) !== 0);
  const end = (segment.size + 15) & ~15;
  const room =
    Math.min(...elf.segments.filter((s) => s.offset > segment.offset).map((s) => s.offset)) - segment.offset - end;
  if (room < code.length) throw new Error('no room behind the code');
  code.copy(bytes, segment.offset + end);
  for (const field of [32, 40]) bytes.writeBigUInt64LE(BigInt(end + code.length), segment.at + field);

  // The loader uses the value of a hidden symbol directly, without searching the libraries.
  const versions = elf.offsetOf(value(tag.versions));
  const symbols = elf.offsetOf(value(tag.symbols));
  let found = 0;
  let version = 0;
  for (let i = 1; symbols + i * 24 < strings; i++) {
    const at = symbols + i * 24;
    if (elf.text(strings + bytes.readUInt32LE(at)) !== symbol || bytes.readUInt16LE(at + 6) !== 0) continue;
    bytes[at + 5] = hidden;
    bytes.writeUInt16LE(1, at + 6);
    bytes.writeBigUInt64LE(BigInt(segment.address + end), at + 8);
    version = bytes.readUInt16LE(versions + i * 2);
    bytes.writeUInt16LE(unversioned, versions + i * 2);
    found++;
  }
  // Fail if the binary uses any other libatomic function, since only this one is embedded.
  for (let i = 1; symbols + i * 24 < strings; i++)
    if (version !== unversioned && bytes.readUInt16LE(versions + i * 2) === version)
      throw new Error(`more of ${library} is used`);
  if (found !== 1) throw new Error(`${symbol} is not to be found`);

  // The list of symbol versions required from each library.
  const firstWanted = entries.find((e) => e.tag === tag.wanted);
  let before;
  for (let at = elf.offsetOf(firstWanted.value); ; at += bytes.readUInt32LE(at + 12)) {
    if (elf.text(strings + bytes.readUInt32LE(at + 4)) === library) {
      const next = bytes.readUInt32LE(at + 12);
      if (before === undefined) bytes.writeBigUInt64LE(BigInt(firstWanted.value + next), firstWanted.at + 8);
      else bytes.writeUInt32LE(next === 0 ? 0 : bytes.readUInt32LE(before + 12) + next, before + 12);
      break;
    }
    if (bytes.readUInt32LE(at + 12) === 0) throw new Error(`no versions of ${library}`);
    before = at;
  }
  const count = entries.find((e) => e.tag === tag.wantedCount);
  bytes.writeBigUInt64LE(BigInt(count.value - 1), count.at + 8);

  const entry = entries.find((e) => e.tag === tag.needed && elf.text(strings + e.value) === library);
  bytes.copy(bytes, entry.at, entry.at + 16, entries.at(-1).at + 16);
}
