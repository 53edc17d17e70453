// The binary format in which events pass from one stage of a stream job to the next. A topic's record holds many.
//
//     record   127, the sender's partition, its progress, all keys as one text, the data as one sequence, the events
//     event    key length, time delta, flags, then what the flags name: clock, count, origin, offset delta, data
import { BinaryReader, BinaryWriter } from '../../../core/contracts/binary.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { readFirstFormat } from '../migrations/shuffle-records.ts'
import { packValue, SequencePacker, unpackSequence, unpackValue } from '../state/value-codec.ts'
import type { KeyedEvent, MessagePlace } from '../stream-event.ts'
import type { Progress } from './progress.ts'

export interface Shuffled {
  readonly sender: number
  /** The sender's progress after these events. */
  readonly progress: Progress
  readonly events: readonly KeyedEvent[]
}

const formatMark = 127
const maxEventBytes = 900_000
const hasClock = 1
const hasCount = 2
const hasNewPlace = 4
const isFromOperator = 8
const hasOwnData = 16
const nowhere: MessagePlace = { topic: '', partition: -1, offset: 0 }

export class RecordWriter {
  readonly #keys: string[] = []
  readonly #rest = new BinaryWriter(1_024)
  readonly #data = new BinaryWriter(1_024)
  readonly #packer = new SequencePacker()
  #keyChars = 0
  #timeMs = 0
  #place = nowhere

  /** An upper bound of the record's size. */
  get bytes(): number {
    return 3 * this.#keyChars + this.#rest.length + this.#data.length
  }

  /** Appends an event. Throws for data that cannot be sent, and then leaves the record unchanged. */
  add({ key, data, timeMs, clockMs, origin, count }: KeyedEvent): void {
    const inSequence = this.#packer.pack(data, maxEventBytes)
    const packed = inSequence ?? packValue(data)
    if (packed.byteLength > maxEventBytes)
      throw refusal(
        'too-large',
        `an event has ${packed.byteLength} bytes, but keyBy allows at most ${maxEventBytes}`,
      )
    const rest = this.#rest
    const last = this.#place
    const place = typeof origin === 'string' ? undefined : origin
    const isElsewhere =
      place !== undefined && (place.topic !== last.topic || place.partition !== last.partition)
    this.#keys.push(key)
    this.#keyChars += key.length
    rest.uint(key.length)
    writeDelta(rest, timeMs - this.#timeMs)
    this.#timeMs = timeMs
    rest.byte(
      (clockMs === timeMs ? 0 : hasClock) |
        (count === undefined ? 0 : hasCount) |
        (isElsewhere ? hasNewPlace : 0) |
        (place === undefined ? isFromOperator : 0) |
        (inSequence === undefined ? hasOwnData : 0),
    )
    if (clockMs !== timeMs) writeDelta(rest, clockMs - timeMs)
    if (count !== undefined) rest.uint(count)
    if (place === undefined) rest.text(origin as string)
    else {
      if (isElsewhere) {
        rest.text(place.topic)
        rest.uint(place.partition)
      }
      writeDelta(rest, place.offset - last.offset)
      this.#place = place
    }
    if (inSequence === undefined) rest.bytes(packed)
    else this.#data.raw(packed)
  }

  finish(sender: number, progress: Progress): Uint8Array {
    const writer = headOf(sender, progress, this.bytes - 2 * this.#keyChars)
    writer.text(this.#keys.join(''))
    writer.bytes(this.#data.finish())
    writer.raw(this.#rest.finish())
    return writer.finish()
  }
}

export function progressRecord(sender: number, progress: Progress): Uint8Array {
  return headOf(sender, progress, 0).finish()
}

/** Throws `corrupt` for a malformed record. */
export function readShuffled(bytes: Uint8Array): Shuffled {
  const reader = new BinaryReader(bytes, 'a record sent between two stages of a stream job')
  const first = reader.uint()
  if (first !== formatMark) return readFirstFormat(first, reader)
  const sender = reader.uint()
  const progress = {
    watermarkMs: reader.uint(),
    readMs: reader.uint(),
    aheadMs: reader.uint(),
    quietMs: reader.uint(),
  }
  return { sender, progress, events: reader.isAtEnd ? [] : readEvents(reader) }
}

function headOf(
  sender: number,
  { watermarkMs, readMs, aheadMs, quietMs }: Progress,
  bytes: number,
): BinaryWriter {
  const writer = new BinaryWriter(64 + bytes)
  for (const each of [formatMark, sender, watermarkMs, readMs, aheadMs, quietMs]) writer.uint(each)
  return writer
}

/** Decodes a message's events. Times and offsets are deltas from the previous event, and flags mark optional fields. */
function readEvents(reader: BinaryReader): KeyedEvent[] {
  const keys = reader.text()
  const sequence = unpackSequence(reader.bytes())
  const events: KeyedEvent[] = []
  let keyAt = 0
  let dataAt = 0
  let timeMs = 0
  let { topic, partition, offset } = nowhere
  while (!reader.isAtEnd) {
    const keyEnd = keyAt + reader.uint()
    const key = keys.slice(keyAt, keyEnd)
    keyAt = keyEnd
    timeMs += readDelta(reader)
    const flags = reader.byte()
    const clockMs = flags & hasClock ? timeMs + readDelta(reader) : timeMs
    const count = flags & hasCount ? reader.uint() : undefined
    if (flags & hasNewPlace) [topic, partition] = [reader.text(), reader.uint()]
    if (!(flags & isFromOperator)) offset += readDelta(reader)
    const origin = flags & isFromOperator ? reader.text() : { topic, partition, offset }
    const data = flags & hasOwnData ? unpackValue(reader.bytes()) : sequence[dataAt++]
    events.push(
      count === undefined
        ? { key, data, timeMs, clockMs, origin }
        : { key, data, timeMs, clockMs, origin, count },
    )
  }
  if (keyAt !== keys.length || dataAt !== sequence.length) throw reader.corrupt('has inconsistent fields')
  return events
}

/** Zigzag encoding: 0, -1, 1, -2 become 0, 1, 2, 3. */
function writeDelta(writer: BinaryWriter, delta: number): void {
  writer.uint(delta < 0 ? -2 * delta - 1 : 2 * delta)
}

function readDelta(reader: BinaryReader): number {
  const code = reader.uint()
  return code % 2 === 0 ? code / 2 : -(code + 1) / 2
}
