import { refusal } from '../../core/contracts/errors.ts'
import type { Timers } from '../../core/contracts/world.ts'
import type { SnapshotMeta } from '../../protocols/raft/types.ts'
import {
  blockBytesDefault,
  decodeSnapshotHeader,
  encodeBlockHeader,
  encodeSnapshotHeader,
  type SnapshotLayout,
} from './format.ts'
import type { SnapshotReader } from './reader.ts'

export type SnapshotSource = Pick<SnapshotReader, 'meta' | 'size' | 'read' | 'close'>

/** Produces the bytes of a snapshot file from a frozen state on demand, to send to a peer. No file is written. */
export class StreamedSnapshot implements SnapshotSource {
  readonly meta: SnapshotMeta
  /** `Infinity` until the end has been read. */
  size = Number.POSITIVE_INFINITY
  readonly #timers: Timers
  readonly #rewindBytes: number
  readonly #parts: Iterator<Uint8Array, void>
  /** The buffered bytes, from offset `#start` to `#end`. */
  readonly #buffered: Uint8Array[] = []
  #start = 0
  #end = 0

  /** A read may begin up to `rewindBytes` before an earlier one. */
  constructor(timers: Timers, meta: SnapshotMeta, chunks: Iterable<Uint8Array>, rewindBytes: number) {
    this.#timers = timers
    this.meta = meta
    this.#rewindBytes = rewindBytes
    this.#parts = fileParts(meta, chunks)
  }

  /** Allows one read at a time. Rejects with `unavailable` for bytes that are no longer buffered. */
  async read(offset: number, length: number): Promise<Uint8Array> {
    if (offset < this.#start)
      throw refusal('unavailable', 'a streamed snapshot cannot be read again from an earlier offset')
    while (this.#end <= offset + length && this.#end < this.size) {
      await new Promise<void>((resolve) => this.#timers.immediate(resolve))
      const next = this.#parts.next()
      if (next.done === true) this.size = this.#end
      else {
        this.#buffered.push(next.value)
        this.#end += next.value.byteLength
      }
    }
    this.#dropBefore(offset - this.#rewindBytes)
    let at = this.#start
    const overlaps = this.#buffered.map((part) => {
      const from = offset - at
      at += part.byteLength
      return part.subarray(Math.max(0, from), Math.max(0, from + length))
    })
    return Buffer.concat(overlaps)
  }

  async close(): Promise<void> {
    this.#parts.return?.()
  }

  #dropBefore(offset: number): void {
    for (let part = this.#buffered[0]; part !== undefined; part = this.#buffered[0]) {
      if (this.#start + part.byteLength >= offset) return
      this.#start += part.byteLength
      this.#buffered.shift()
    }
  }
}

function* fileParts(meta: SnapshotMeta, chunks: Iterable<Uint8Array>): Generator<Uint8Array, void> {
  const header = encodeSnapshotHeader(meta, blockBytesDefault)
  const layout = decodeSnapshotHeader(header) as SnapshotLayout
  let number = 0
  const block = (data: Uint8Array, isLast: boolean): Uint8Array =>
    Buffer.concat([encodeBlockHeader(layout, number++, data, isLast), data])
  yield header
  let rest = Buffer.alloc(0)
  for (const chunk of chunks) {
    // An empty chunk lets the event loop run during long work.
    if (chunk.byteLength === 0) yield chunk
    else rest = Buffer.concat([rest, chunk])
    // A full block is known not to be the last only once more data follows.
    for (; rest.length > blockBytesDefault; rest = rest.subarray(blockBytesDefault))
      yield block(rest.subarray(0, blockBytesDefault), false)
  }
  yield block(rest, true)
}
