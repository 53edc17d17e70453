import { keyValueBytes, eventBytes } from '../store/watch-stream.ts'
import type { WatchBatch } from '../../core/contracts/store.ts'
import { encodeWatchBatch, type Wire } from '../../core/model/wire.ts'
import { encodeBody } from '../client/protocol.ts'

/** A part ends at this many bytes of keys and values, which leaves room in a frame for one more key. */
const partBytes = 4 * 1024 * 1024

/** Splits a watch batch, which may exceed a frame, into parts `[isLast, batch]` that the client joins again. */
export function* partsOf(batch: WatchBatch): Iterable<readonly [boolean, Wire]> {
  if (batch.kind === 'events') {
    for (const [isLast, events] of slices(batch.events, eventBytes))
      yield [isLast, encodeWatchBatch({ ...batch, events })]
  } else if (batch.kind === 'resync') {
    for (const [isLast, kvs] of slices(batch.kvs, keyValueBytes))
      yield [isLast, encodeWatchBatch({ ...batch, kvs })]
  } else yield [true, encodeWatchBatch(batch)]
}

// A cache of each batch's encoding. It is no field of the batch, because embedded stores hand batches to users.
const encodings = new WeakMap<WatchBatch, readonly Uint8Array[]>()

/**
 * Encodes a batch's parts. Watchers of one range share a batch, so a single part is encoded once for all of them. A
 * larger batch is encoded part by part, so that it is never in memory twice.
 */
export function encodedPartsOf(batch: WatchBatch): Iterable<Uint8Array> {
  const cached = encodings.get(batch)
  if (cached !== undefined) return cached
  if (batch.kind !== 'events') return encodedParts(batch)
  const [first] = partsOf(batch)
  const isWhole = first?.[0] === true
  if (!isWhole) return encodedParts(batch)
  const encoded = [encodeBody(first)]
  encodings.set(batch, encoded)
  return encoded
}

/** Encodes the beginning of a batch whose rest is still to be read, so no part is marked as the last. */
export function encodedFirstParts(batch: WatchBatch): Uint8Array[] {
  return [...partsOf(batch)].map(([, wire]) => encodeBody([false, wire]))
}

function* encodedParts(batch: WatchBatch): Generator<Uint8Array, void, undefined> {
  for (const part of partsOf(batch)) yield encodeBody(part)
}

function* slices<T>(
  items: readonly T[],
  bytesOf: (item: T) => number,
): Iterable<readonly [boolean, readonly T[]]> {
  let start = 0
  let bytes = 0
  for (let i = 0; i < items.length; i++) {
    bytes += bytesOf(items[i] as T)
    if (bytes < partBytes || i === items.length - 1) continue
    yield [false, items.slice(start, i + 1)]
    start = i + 1
    bytes = 0
  }
  yield [true, start === 0 ? items : items.slice(start)]
}
