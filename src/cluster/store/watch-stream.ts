import { BoundedStream, type StreamSize } from '../../core/contracts/bounded-stream.ts'
import type { AlthingError } from '../../core/contracts/errors.ts'
import type { KeyValue, Watch, WatchBatch, WatchEvent } from '../../core/contracts/store.ts'

/** The source is paused once this many events, or `maxBytes`, are buffered for the consumer. */
const maxEvents = 10_000
const maxBytes = 16 * 1024 * 1024
/** The bytes counted for an event or a key in addition to its key and value. */
const overheadBytes = 64

export interface WatchStreamSource {
  /** Called when the consumer has read everything that was buffered. */
  resume(): void
  /** Called when the consumer has stopped listening. */
  stop(): void
}

/** The consumer's end of a watch: a bounded stream of batches that applies backpressure to its source. */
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

  /** Ends the stream with an error, once the buffered batches have been read. */
  fail(error: AlthingError): void {
    this.end(error)
  }
}

function sizeOf(batch: WatchBatch): StreamSize {
  let bytes = 0
  if (batch.kind === 'resync') {
    for (const kv of batch.kvs) bytes += keyValueBytes(kv)
    return { items: batch.kvs.length, bytes }
  }
  if (batch.kind !== 'events') return { items: 1, bytes: overheadBytes }
  for (const event of batch.events) bytes += eventBytes(event)
  return { items: batch.events.length, bytes }
}

export function eventBytes(event: WatchEvent): number {
  const previous = event.previous === undefined ? 0 : keyValueBytes(event.previous)
  return previous + (event.type === 'put' ? keyValueBytes(event.kv) : event.key.length + overheadBytes)
}

export function keyValueBytes(kv: KeyValue): number {
  return kv.key.length + kv.value.byteLength + overheadBytes
}
