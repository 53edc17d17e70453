import { BTree } from '../../../core/base/btree.ts'
import { lastPlace } from './layout.ts'

export type Entry = readonly [key: string, value: string]

/**
 * What the model reads. A remote map answers "nothing" for keys that it has yet to fetch, and the model is then run again. So the model passes over an index entry
 * without a job, and one run names many keys to fetch.
 */
export interface OrderedMap {
  get(key: string): string | undefined
  /** The first `limit` entries with `from <= key < end`. */
  scan(from: string, end: string, limit: number, isDescending?: boolean): readonly Entry[]
}

/** What one commit can still take. The drafts of all its queues share it. */
export interface Room {
  writes: number
  chars: number
}

/** Changes to the keys below a prefix, which reads see before they are committed. */
export class Draft {
  readonly prefix: string
  readonly room: Room
  /** Without the prefix. `undefined` deletes. */
  readonly writes = new Map<string, string | undefined>()
  readonly #map: OrderedMap
  readonly #lines = new Map<string, Line>()

  constructor(map: OrderedMap, prefix: string, room: Room) {
    this.#map = map
    this.prefix = prefix
    this.room = room
  }

  get(key: string): string | undefined {
    return this.writes.has(key) ? this.writes.get(key) : this.#map.get(this.prefix + key)
  }

  set(key: string, value: string | undefined): void {
    const { size } = this.writes
    this.room.writes -= this.writes.set(key, value).size - size
    this.room.chars -= this.prefix.length + key.length + (value?.length ?? 0)
  }

  /** The committed entries of an index, by their places. */
  stored(line: string, from: string, end: string, limit: number, isDescending = false): Entry[] {
    const start = this.prefix + line
    return this.#map
      .scan(start + from, start + end, limit, isDescending)
      .map(([key, value]) => [key.slice(start.length), value])
  }

  line(name: string): Line {
    let line = this.#lines.get(name)
    if (line === undefined) this.#lines.set(name, (line = new Line(this, name)))
    return line
  }
}

const readAheadMax = 1_024

/** An index of a draft. It reads only as far as it is asked. */
export class Line {
  readonly #draft: Draft
  readonly #name: string
  /** Complete for the places after `#from`, up to `#to`. */
  readonly #known = new BTree<string, Entry>()
  #from = ''
  #to = ''
  #readAhead = 2

  constructor(draft: Draft, name: string) {
    this.#draft = draft
    this.#name = name
  }

  set(place: string, value: string | undefined): void {
    this.#draft.set(this.#name + place, value)
    if (value === undefined) this.#known.delete(place)
    else this.#known.set(place, [place, value])
  }

  /** The first entry behind a place. `wanted`: how many the caller may go on to ask for. */
  first(wanted = 1, after = ''): Entry | undefined {
    if (after < this.#from || after > this.#to) this.#from = this.#to = after
    for (;;) {
      let found: Entry | undefined
      this.#known.scan(after, null, (entry) => {
        if (entry[0] !== after) found = entry
        return found === undefined
      })
      if (this.#to === lastPlace || (found !== undefined && found[0] <= this.#to)) return found
      this.#read(Math.min(readAheadMax, Math.max(wanted, this.#readAhead)))
    }
  }

  #read(limit: number): void {
    const entries = this.#draft.stored(this.#name, `${this.#to}\0`, lastPlace, limit)
    for (const entry of entries)
      if (!this.#draft.writes.has(this.#name + entry[0])) this.#known.set(entry[0], entry)
    this.#to = entries[limit - 1]?.[0] ?? lastPlace
    this.#readAhead = 4 * limit
  }
}
