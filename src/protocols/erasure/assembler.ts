// A small WebAssembly assembler for the erasure coding kernel (core specification 2.0, chapter 5).
// Instructions take their operands as arguments, as in the folded text format.

/** Encoded instructions: bytes, in arrays nested to any depth. */
export type Code = number | readonly Code[]

export interface WasmFunction {
  readonly name: string
  /** Locals are numbered in this order: the parameters, which are all i32, then `integers`, then `vectors`. */
  readonly parameters: number
  readonly integers: number
  readonly vectors: number
  readonly body: Code
}

export const pageBytes = 65_536

const types = { i32: 0x7f, v128: 0x7b, function: 0x60, none: 0x40 } as const
const sections = { type: 1, function: 3, memory: 5, export: 7, code: 10 } as const
const exported = { function: 0, memory: 2 } as const
const magicAndVersion = [0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0]
const hasMaximum = 1
const end = 0x0b
const alignedTo16 = 4

export const local = {
  get: (index: number): Code => [0x20, unsigned(index)],
  set: (index: number, value: Code): Code => [value, 0x21, unsigned(index)],
}

export const i32 = {
  /** Takes a value >= 0. The encoding is signed, so bit 6 of the last byte must be clear. */
  const: (value: number): Code => [0x41, leb128(value, 0x40)],
  add: (a: Code, b: Code): Code => [a, b, 0x6a],
  below: (a: Code, b: Code): Code => [a, b, 0x49],
}

export const v128 = {
  load: (address: Code, offset: number): Code => [address, simd(0x00), alignedTo16, unsigned(offset)],
  store: (address: Code, offset: number, value: Code): Code => [
    address,
    value,
    simd(0x0b),
    alignedTo16,
    unsigned(offset),
  ],
  /** A vector of sixteen copies of this byte. */
  const: (byte: number): Code => [simd(0x0c), Array.from({ length: 16 }, () => byte)],
  /** Looks up each byte of `indexes` among the bytes of `table`. */
  swizzle: (table: Code, indexes: Code): Code => [table, indexes, simd(0x0e)],
  and: (a: Code, b: Code): Code => [a, b, simd(0x4e)],
  xor: (a: Code, b: Code): Code => [a, b, simd(0x51)],
  /** `i16x8.shr_u` */
  shiftPairsRight: (value: Code, bits: Code): Code => [value, bits, simd(0x8d)],
}

/** `loop`, with a `br_if` to its start as the last instruction. */
export function doWhile(body: Code, condition: Code): Code {
  return [0x03, types.none, body, condition, 0x0d, 0, end]
}

/** Builds a module that exports the functions, which return nothing, and a fixed-size `memory`. */
export function assemble(functions: readonly WasmFunction[], pages: number): Uint8Array {
  const signatures = functions.map(({ parameters }) => [
    types.function,
    list(Array.from({ length: parameters }, () => types.i32)),
    list([]),
  ])
  const names = functions.map(({ name }, index) => [text(name), exported.function, unsigned(index)])
  const bodies = functions.map(({ integers, vectors, body }) =>
    sized([
      list([
        [unsigned(integers), types.i32],
        [unsigned(vectors), types.v128],
      ]),
      body,
      end,
    ]),
  )
  return Uint8Array.from(
    flat([
      magicAndVersion,
      section(sections.type, signatures),
      section(
        sections.function,
        functions.map((_, index) => unsigned(index)),
      ),
      section(sections.memory, [[hasMaximum, unsigned(pages), unsigned(pages)]]),
      section(sections.export, [...names, [text('memory'), exported.memory, 0]]),
      section(sections.code, bodies),
    ]),
  )
}

function section(id: number, items: readonly Code[]): Code {
  return [id, sized(list(items))]
}

function list(items: readonly Code[]): Code {
  return [unsigned(items.length), items]
}

function text(value: string): Code {
  return list([...new TextEncoder().encode(value)])
}

function sized(code: Code): Code {
  return list(flat(code))
}

function simd(opcode: number): Code {
  return [0xfd, unsigned(opcode)]
}

function unsigned(value: number): Code {
  return leb128(value, 0x80)
}

function leb128(value: number, lastByteBelow: number): Code {
  return value < lastByteBelow ? value : [(value & 0x7f) | 0x80, leb128(value >>> 7, lastByteBelow)]
}

function flat(code: Code): number[] {
  return typeof code === 'number' ? [code] : code.flatMap(flat)
}
