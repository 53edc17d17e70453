import { BoundedStream, type StreamSize } from '../../core/contracts/bounded-stream.ts'
import type { AlthingError } from '../../core/contracts/errors.ts'
import type { KeyValue, Watch, WatchBatch } from '../../core/contracts/store.ts'

/** Events, and bytes of them, held for a consumer past which its source is told to wait. */
const maxEvents = 10_000
const maxBytes = 16 * 1024 * 1024
/** What an event or a key counts besides its key and value. */
const overheadBytes = 64

export interface WatchStreamSource {
  /** The consumer has read what was held: more is welcome. */
  resume(): void
  /** Nobody listens any more. */
  stop(): void
}

/** The consumer's end of a watch. */
export class WatchStream extends BoundedStream<WatchBatch> implements Watch {
  constructor(source: WatchStreamSource, signal?: AbortSignal) {
    super({
      itemsMax: maxEvents,
      bytesMax: maxBytes,
      sizeOf,
      signal,
      onDrained: () => source.resume(),
      onEnded: () => source.stop(),
    })
  }

  /** Ends the stream with an error, after what is held has been read. */
  fail(error: AlthingError): void {
    this.end(error)
  }
}

function sizeOf(batch: WatchBatch): StreamSize {
  let bytes = 0
  if (batch.kind === 'resync') {
    for (const kv of batch.kvs) bytes += bytesOf(kv)
    return { items: batch.kvs.length, bytes }
  }
  if (batch.kind !== 'events') return { items: 1, bytes: overheadBytes }
  for (const event of batch.events) {
    bytes += event.type === 'put' ? bytesOf(event.kv) : event.key.length + overheadBytes
    if (event.previous !== undefined) bytes += bytesOf(event.previous)
  }
  return { items: batch.events.length, bytes }
}

function bytesOf(kv: KeyValue): number {
  return kv.key.length + kv.value.byteLength + overheadBytes
}
