import { deserialize, serialize } from 'node:v8'
import { Packr, Unpackr } from 'msgpackr'
import { AlthingError } from '../../../core/contracts/errors.ts'

// Records tell objects from maps. The other types come back as they went, which JSON would not do: that would show only after a crash.
const options = { useRecords: true, moreTypes: true, copyBuffers: true, useBigIntExtension: true }
const packr = new Packr({ ...options, writeFunction: refuseFunction } as typeof options)
const unpackr = new Unpackr(options)

/**
 * Names of fields can be users' text. MessagePack's library renames `__proto__` and tries to call `toJSON`, so such values take V8's slower form. It begins with a byte that
 * MessagePack never uses.
 */
const clonedMark = 0xc1
const protoName = Buffer.from('__proto__')

class FunctionRefused extends TypeError {}

/** For state, and for events between stages. The bytes may be a view of a larger buffer. */
export function packValue(value: unknown): Uint8Array {
  try {
    const packed = packr.pack(value)
    if (!packed.includes(protoName)) return packed
  } catch (error) {
    if (error instanceof FunctionRefused) throw error
  }
  return Buffer.concat([Buffer.of(clonedMark), serialize(value)])
}

/** Throws `corrupt`. */
export function unpackValue(bytes: Uint8Array): unknown {
  try {
    return bytes[0] === clonedMark ? deserialize(Buffer.from(bytes.subarray(1))) : unpackr.unpack(bytes)
  } catch (cause) {
    throw new AlthingError('corrupt', 'an event or a value of a stream job cannot be read', { cause })
  }
}

function refuseFunction(): never {
  throw new FunctionRefused('a function cannot be kept as state, or sent to another stage')
}
