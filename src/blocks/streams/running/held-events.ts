// The events that a stream operator holds back until all earlier ones have come. They are sorted by clock (see
// `StreamEvent`), and then by source message. A checkpoint moves them from memory to the state, in chunks that are
// loaded again when they are due.
import { firstWhere } from '../../../core/base/first-where.ts'
import type { KeyedState } from '../state/keyed-state.ts'
import { held as heldSpace } from '../state/state-keys.ts'
import { packValue, unpackValue } from '../state/value-codec.ts'
import type { KeyedEvent } from '../stream-event.ts'

/** `arrival` orders the events that come from one message. */
interface Held {
  readonly event: KeyedEvent
  readonly arrival: number
}

/** An index entry for a stored chunk of events. `event` is its first, without key and data. */
interface Chunk extends Held {
  readonly count: number
}

const indexKey = ''
const chunkEvents = 500
const maxChunkBytes = 1024 * 1024
const chunksAtOnce = 8

export class HeldEvents {
  readonly #state: KeyedState
  #inMemory: Held[] = []
  #isSorted = true
  #earliestMs = Infinity
  /** In the order of their first events. */
  #chunks: Chunk[] = []
  #hasIndexChanged = false
  #arrivals = 0

  constructor(state: KeyedState) {
    this.#state = state
  }

  get count(): number {
    return this.#chunks.reduce((sum, { count }) => sum + count, this.#inMemory.length)
  }

  /** The earliest clock, or `Infinity` if no event is held. */
  get earliestMs(): number {
    return Math.min(this.#earliestMs, this.#chunks[0]?.event.clockMs ?? Infinity)
  }

  /** Reads the index of the stored chunks. If the checkpoint has held events, call this before anything else. */
  async restore(): Promise<void> {
    const { value } = await this.#state.cell(heldSpace, indexKey)
    ;[this.#arrivals, this.#chunks] = value as [number, Chunk[]]
  }

  add(event: KeyedEvent): void {
    this.#push({ event, arrival: this.#arrivals++ })
  }

  /** Returns the next events with clocks before `untilMs`. They stay held until `drop`. */
  async next(untilMs: number, max: number): Promise<KeyedEvent[]> {
    this.#sort()
    const last = this.#inMemory[max - 1]
    const isNeeded = (chunk: Chunk): boolean =>
      chunk.event.clockMs < untilMs && (last === undefined || order(chunk, last) < 0)
    await this.#load(this.#chunks.slice(0, chunksAtOnce).filter(isNeeded))
    const all = this.#inMemory
    const [stored] = this.#chunks
    const isLater = (held: Held): boolean =>
      held.event.clockMs >= untilMs || (stored !== undefined && order(stored, held) < 0)
    const count = firstWhere(Math.min(max, all.length), (i) => isLater(all[i] as Held))
    return all.slice(0, count).map(({ event }) => event)
  }

  drop(count: number): void {
    this.#inMemory.splice(0, count)
    this.#earliestMs = this.#inMemory[0]?.event.clockMs ?? Infinity
  }

  /** Moves all events to the state. Call it before a checkpoint. */
  save(): void {
    this.#sort()
    const all = this.#inMemory
    for (let at = 0; at < all.length; at += chunkEvents) this.#store(all.slice(at, at + chunkEvents))
    this.drop(all.length)
    if (!this.#hasIndexChanged) return
    this.#hasIndexChanged = false
    this.#chunks.sort(order)
    const index = this.#chunks.length === 0 ? undefined : [this.#arrivals, this.#chunks]
    this.#state.replace(heldSpace, indexKey, index)
  }

  #push(held: Held): void {
    const last = this.#inMemory.at(-1)
    if (this.#isSorted && last !== undefined && order(held, last) < 0) this.#isSorted = false
    this.#inMemory.push(held)
    if (held.event.clockMs < this.#earliestMs) this.#earliestMs = held.event.clockMs
  }

  #sort(): void {
    if (!this.#isSorted) this.#inMemory.sort(order)
    this.#isSorted = true
  }

  #store(all: readonly Held[]): void {
    const stored = all.map(({ event, arrival }) => ({
      event: forStorage(event, event.key, event.data),
      arrival,
    }))
    const bytes = Buffer.from(packValue(stored))
    if (bytes.length > maxChunkBytes && all.length > 1) {
      const half = Math.floor(all.length / 2)
      this.#store(all.slice(0, half))
      return this.#store(all.slice(half))
    }
    const [{ event, arrival }] = all as [Held]
    this.#state.replace(heldSpace, keyOf(arrival), bytes)
    // The index keeps only the position of the chunk's first event.
    this.#chunks.push({ event: forStorage(event, '', undefined), arrival, count: all.length })
    this.#hasIndexChanged = true
  }

  async #load(chunks: readonly Chunk[]): Promise<void> {
    if (chunks.length === 0) return
    const cells = chunks.map(({ arrival }) => this.#state.request(heldSpace, keyOf(arrival)))
    await this.#state.load()
    for (const cell of cells) {
      for (const held of unpackValue(cell.value as Uint8Array) as Held[]) this.#push(held)
      this.#state.set(cell, undefined)
    }
    this.#chunks.splice(0, chunks.length)
    this.#hasIndexChanged = true
    this.#sort()
  }
}

function keyOf(arrival: number): string {
  return arrival.toString(36)
}

/** Copies an event with only the position of its origin, which may be a whole message. */
function forStorage(
  { timeMs, clockMs, origin: from, count }: KeyedEvent,
  key: string,
  data: unknown,
): KeyedEvent {
  const origin =
    typeof from === 'string' ? from : { topic: from.topic, partition: from.partition, offset: from.offset }
  return count === undefined
    ? { key, data, timeMs, clockMs, origin }
    : { key, data, timeMs, clockMs, origin, count }
}

function order(a: Held, b: Held): number {
  const x = a.event
  const y = b.event
  return x.clockMs - y.clockMs || originOrder(x.origin, y.origin) || a.arrival - b.arrival
}

function originOrder(a: KeyedEvent['origin'], b: KeyedEvent['origin']): number {
  if (typeof a === 'string') return typeof b === 'string' ? textOrder(a, b) : 1
  if (typeof b === 'string') return -1
  return textOrder(a.topic, b.topic) || a.partition - b.partition || a.offset - b.offset
}

function textOrder(a: string, b: string): number {
  if (a === b) return 0
  return a < b ? -1 : 1
}
