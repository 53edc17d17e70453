// Multiplies a matrix with pieces of bytes in GF(256), sixteen bytes at a time, in WebAssembly SIMD.
//
// A product distributes over the two nibbles of a byte: f * b = f * (b & 0x0f) ^ f * (b & 0xf0). So a factor needs
// two tables of sixteen bytes, and one swizzle does sixteen lookups (Plank, Greenan and Miller, FAST 2013).
//
// Pieces pass through the module's memory slice by slice. It keeps its size of about 2 MiB, however long they are:
//
//     | tables, by input and then by row | a slice for each row | a slice for each input |
import { assemble, type Code, doWhile, i32, local, pageBytes, v128, type WasmFunction } from './assembler.ts'
import { type Matrix, times } from './field.ts'

/** The part of the global that we use. TypeScript declares it only in its browser types. */
declare const WebAssembly: {
  readonly Module: new (bytes: Uint8Array) => object
  readonly Instance: new (module: object) => { readonly exports: unknown }
}

/** Fills the first `bytes` of each row's slice, rounded up to whole vectors. */
type Pass = (bytes: number, tablesEnd: number) => void
type Exports = { readonly memory: { readonly buffer: ArrayBuffer } } & Readonly<Record<`rows${number}`, Pass>>

const maxInputs = 255
/** The rows of one pass share the work of loading each input and splitting it into nibbles. */
const maxRows = 3
const vectorBytes = 16
const tableBytes = 2 * vectorBytes
/** Small enough for all slices to stay in the processor's cache. */
export const sliceBytes = 8_192
const outputsAt = maxInputs * maxRows * tableBytes
const inputsAt = outputsAt + maxRows * sliceBytes
const pages = Math.ceil((inputsAt + maxInputs * sliceBytes) / pageBytes)

/** One instance serves all codes, as each reserves gigabytes of address space. Calls are synchronous and stateless. */
let compiled: Exports | undefined

/** Returns a piece for each row: the sum of the inputs times the row's factors. Takes 1 to 255 equal-length inputs. */
export function multiply(matrix: Matrix, inputs: readonly Uint8Array[]): Uint8Array[] {
  const outputs: Uint8Array[] = []
  for (let first = 0; first < matrix.length; first += maxRows) {
    compiled ??= compile()
    outputs.push(...multiplyRows(compiled, matrix.slice(first, first + maxRows), inputs))
  }
  return outputs
}

function multiplyRows(kernel: Exports, rows: Matrix, inputs: readonly Uint8Array[]): Uint8Array[] {
  const memory = new Uint8Array(kernel.memory.buffer)
  const pass = kernel[`rows${rows.length}`] as Pass
  const tablesEnd = writeTables(memory, rows, inputs.length)
  const { length } = inputs[0] as Uint8Array
  const outputs = rows.map(() => new Uint8Array(length))
  for (let start = 0; start < length; start += sliceBytes) {
    const bytes = Math.min(sliceBytes, length - start)
    for (const [i, input] of inputs.entries()) {
      memory.set(input.subarray(start, start + bytes), inputsAt + i * sliceBytes)
    }
    pass(bytes, tablesEnd)
    for (const [i, output] of outputs.entries()) {
      const at = outputsAt + i * sliceBytes
      output.set(memory.subarray(at, at + bytes), start)
    }
  }
  return outputs
}

/** Returns the address after the last table. */
function writeTables(memory: Uint8Array, rows: Matrix, inputs: number): number {
  let at = 0
  for (let input = 0; input < inputs; input++) {
    for (const row of rows) {
      const factor = row[input] as number
      for (let nibble = 0; nibble < 16; nibble++) {
        memory[at + nibble] = times(factor, nibble)
        memory[at + vectorBytes + nibble] = times(factor, nibble << 4)
      }
      at += tableBytes
    }
  }
  return at
}

function compile(): Exports {
  const passes = Array.from({ length: maxRows }, (_, i) => passOf(i + 1))
  return new WebAssembly.Instance(new WebAssembly.Module(assemble(passes, pages))).exports as Exports
}

/** Builds a {@link Pass} for this many rows. Each row's sum stays in a register while the loop visits the inputs. */
function passOf(rows: number): WasmFunction {
  const [bytes, tablesEnd, offset, table, input, low, high, firstSum] = [0, 1, 2, 3, 4, 5, 6, 7] as const
  const { get, set } = local
  const eachRow = (code: (sum: number, row: number) => Code): Code =>
    Array.from({ length: rows }, (_, row) => code(firstSum + row, row))
  const advance = (index: number, by: number) => set(index, i32.add(get(index), i32.const(by)))
  const lookUp = (at: number, nibbles: number) => v128.swizzle(v128.load(get(table), at), get(nibbles))
  const product = (row: number) =>
    v128.xor(lookUp(row * tableBytes, low), lookUp(row * tableBytes + vectorBytes, high))
  const addInput = [
    set(low, v128.load(get(input), inputsAt)),
    set(high, v128.and(v128.shiftPairsRight(get(low), i32.const(4)), v128.const(0x0f))),
    set(low, v128.and(get(low), v128.const(0x0f))),
    eachRow((sum, row) => set(sum, v128.xor(get(sum), product(row)))),
    advance(input, sliceBytes),
    advance(table, rows * tableBytes),
  ]
  const fillVector = [
    eachRow((sum) => set(sum, v128.const(0))),
    set(input, get(offset)),
    set(table, i32.const(0)),
    doWhile(addInput, i32.below(get(table), get(tablesEnd))),
    eachRow((sum, row) => v128.store(get(offset), outputsAt + row * sliceBytes, get(sum))),
    advance(offset, vectorBytes),
  ]
  const body = doWhile(fillVector, i32.below(get(offset), get(bytes)))
  return { name: `rows${rows}`, parameters: 2, integers: 3, vectors: 2 + rows, body }
}
