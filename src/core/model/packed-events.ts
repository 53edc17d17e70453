import type { ByteString } from '../base/bytes.ts'
import { firstWhere } from '../base/first-where.ts'
import { BinaryReader, BinaryWriter } from '../contracts/binary.ts'
import type { WatchEvent } from '../contracts/store.ts'
import { eventKey, type KeySpan } from './key-span.ts'
import { readVersion, writeVersion } from './reply-codec.ts'

const flags = { put: 1, previous: 2 } as const
/** Fewer events save too little, and more would stall the event loop. */
const minEvents = 8
const maxEvents = 20_000
/** The average value size up to which packing pays, since it copies the values. */
const maxValueBytes = 128

/**
 * One revision's events in a single buffer, in memory only. Unpacked, each event is five objects for the garbage
 * collector to trace, and a history of wide transactions holds millions.
 */
export class PackedEvents {
  readonly #revision: number
  readonly #keys: readonly ByteString[]
  readonly #offsets: readonly number[]
  readonly #bytes: Uint8Array

  /** `events` are sorted by key. Returns `undefined` if packing would not pay. */
  static of(revision: number, events: readonly WatchEvent[]): PackedEvents | undefined {
    if (events.length < minEvents || events.length > maxEvents) return undefined
    let valueBytes = 0
    let replaced = 0
    for (const event of events) {
      valueBytes += (event.type === 'put' ? event.kv.value.length : 0) + (event.previous?.value.length ?? 0)
      if (event.previous !== undefined) replaced++
    }
    // Only events that replaced a version gain from packing. Each has up to two values.
    if (valueBytes >= 2 * maxValueBytes * replaced) return undefined
    return new PackedEvents(revision, events, valueBytes)
  }

  private constructor(revision: number, events: readonly WatchEvent[], valueBytes: number) {
    const writer = new BinaryWriter(valueBytes + 24 * events.length)
    this.#revision = revision
    this.#keys = events.map(eventKey)
    this.#offsets = events.map((event) => {
      const offset = writer.length
      writer.byte(
        (event.type === 'put' ? flags.put : 0) | (event.previous === undefined ? 0 : flags.previous),
      )
      if (event.type === 'put') writeVersion(writer, event.kv)
      if (event.previous !== undefined) writeVersion(writer, event.previous)
      return offset
    })
    this.#bytes = writer.copy()
  }

  /** Unpacks the events of these keys. */
  within({ key, end }: KeySpan): WatchEvent[] {
    const keys = this.#keys
    const indexOf = (bound: ByteString) => firstWhere(keys.length, (at) => (keys[at] as ByteString) >= bound)
    const from = indexOf(key)
    const to = end === null ? keys.length : indexOf(end)
    if (from >= to) return []
    const reader = new BinaryReader(this.#bytes, 'a revision of the history', 'views')
    reader.narrow(this.#offsets[from] as number, this.#bytes.length)
    return keys.slice(from, to).map((each) => this.#read(reader, each))
  }

  #read(reader: BinaryReader, key: ByteString): WatchEvent {
    const bits = reader.byte()
    const kv = (bits & flags.put) === 0 ? undefined : readVersion(reader, key)
    const previous = (bits & flags.previous) === 0 ? undefined : readVersion(reader, key)
    if (kv === undefined) return { type: 'delete', key, modRevision: this.#revision, previous }
    return previous === undefined ? { type: 'put', kv } : { type: 'put', kv, previous }
  }
}
