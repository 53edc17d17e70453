import { Packr, Unpackr } from 'msgpackr'
import { AlthingError } from '../../contracts/errors.ts'

// Records tell objects from maps. The other types come back as they went, which JSON would not do: that would show only after a crash.
const options = { useRecords: true, moreTypes: true, copyBuffers: true, useBigIntExtension: true }
const packr = new Packr({ ...options, writeFunction: refuseFunction } as typeof options)
const unpackr = new Unpackr(options)

/** For state, and for events between stages. The bytes may be a view of a larger buffer. */
export function packValue(value: unknown): Uint8Array {
  return packr.pack(value)
}

/** Throws `corrupt`. */
export function unpackValue(bytes: Uint8Array): unknown {
  try {
    return unpackr.unpack(bytes)
  } catch (cause) {
    throw new AlthingError('corrupt', 'an event or a value of a stream job cannot be read', { cause })
  }
}

function refuseFunction(): never {
  throw new TypeError('a function cannot be kept as state, or sent to another stage')
}
