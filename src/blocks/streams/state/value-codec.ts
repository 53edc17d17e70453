import { types } from 'node:util'
import { deserialize, serialize } from 'node:v8'
import { Packr, Unpackr } from 'msgpackr'
import { AlthingError } from '../../../core/contracts/errors.ts'

// Encodes a stream job's state, and its events between stages, as MessagePack. With these options, objects, maps and
// other types come back as they were. JSON would change them, which would show only after a crash.
const options = { useRecords: true, moreTypes: true, copyBuffers: true, useBigIntExtension: true }
const packr = new Packr({ ...options, writeFunction: refuseFunction } as typeof options)
const unpackr = new Unpackr(options)

// Field names can be users' text, but the library renames `__proto__` and tries to call `toJSON`. Such values take
// V8's slower format, after this byte, which MessagePack never uses.
const clonedMark = 0xc1
const protoName = Buffer.from('__proto__')

class FunctionRefused extends TypeError {}

/** The result may be a view of a larger buffer. */
export function packValue(value: unknown): Uint8Array {
  try {
    const packed = packr.pack(value)
    if (!hasProtoName(packed)) return packed
  } catch (error) {
    if (error instanceof FunctionRefused) throw error
  }
  return Buffer.concat([Buffer.of(clonedMark), serialize(value)])
}

export function unpackValue(bytes: Uint8Array): unknown {
  try {
    return bytes[0] === clonedMark ? deserialize(Buffer.from(bytes.subarray(1))) : unpackr.unpack(bytes)
  } catch (cause) {
    throw damaged('a stored event or state value of a stream job', cause)
  }
}

/** A copy of the value, as it would come back from the state. */
export function copyOf<Value>(value: Value): Value {
  return typeof value === 'object' && value !== null ? (unpackValue(packValue(value)) as Value) : value
}

const storedKinds: ReadonlySet<unknown> = new Set(
  [Map, Set, Uint8Array, Buffer].map(({ prototype }) => prototype),
)

/** True if the value has no function and no instance of a user's class, which the state would not give back. */
export function isStorable(value: unknown, depth = 0): boolean {
  if (typeof value !== 'object' || value === null)
    return typeof value !== 'function' && typeof value !== 'symbol'
  const kind: unknown = Object.getPrototypeOf(value)
  if (depth > 32 || (kind !== Object.prototype && kind !== Array.prototype))
    return storedKinds.has(kind) || types.isDate(value)
  for (const field of Object.values(value)) if (!isStorable(field, depth + 1)) return false
  return true
}

/** Packs values that are read one after another, so that the names of their fields are written once. */
export class SequencePacker {
  #packr: Packr | undefined = new Packr({
    ...options,
    sequential: true,
    writeFunction: refuseFunction,
  } as typeof options)

  /** Returns `undefined` if this value needs {@link packValue}. All later ones then need it too. */
  pack(value: unknown, maxBytes: number): Uint8Array | undefined {
    try {
      const packed = this.#packr?.pack(value)
      if (packed === undefined || (packed.length <= maxBytes && !hasProtoName(packed))) return packed
    } catch {
      // `packValue` reports the reason, if it fails too.
    }
    this.#packr = undefined
    return undefined
  }
}

export function unpackSequence(bytes: Uint8Array): unknown[] {
  try {
    return bytes.length === 0 ? [] : new Unpackr({ ...options, sequential: true }).unpackMultiple(bytes)
  } catch (cause) {
    throw damaged('a batch of events between two stages of a stream job', cause)
  }
}

/** Short values are scanned here first, since a call into Node.js costs more. */
function hasProtoName(packed: Buffer): boolean {
  if (packed.length > 200) return packed.includes(protoName)
  // Checking every second byte finds one of any two underscores in a row.
  for (let i = 1; i < packed.length; i += 2)
    if (packed[i] === 0x5f && (packed[i - 1] === 0x5f || packed[i + 1] === 0x5f))
      return packed.includes(protoName)
  return false
}

function damaged(what: string, cause: unknown): AlthingError {
  return new AlthingError('corrupt', `${what} is damaged, and cannot be decoded`, { cause })
}

function refuseFunction(): never {
  throw new FunctionRefused('a function cannot be kept as state, or sent to another stage')
}
