// The queue model's view of its store keys, and its uncommitted writes to them. A remote map answers "nothing" for
// keys that it has yet to fetch, and the model is then run again. So the model skips an index entry without a job,
// and one run names many keys to fetch.
import { type Entry, Line, type Room } from './line.ts'

export interface OrderedMap {
  get(key: string): string | undefined
  /** The first `limit` entries with `from <= key < end`. */
  scan(from: string, end: string, limit: number, isDescending?: boolean): readonly Entry[]
}

/** Returns the map as it is after these writes below a prefix. */
export function afterWrites(
  map: OrderedMap,
  prefix: string,
  texts: Readonly<Record<string, string | null>>,
): OrderedMap {
  const writes = new Map(Object.entries(texts).map(([name, text]) => [prefix + name, text ?? undefined]))
  return {
    get: (key) => (writes.has(key) ? writes.get(key) : map.get(key)),
    scan: (from, end, limit, isDescending = false) =>
      [...new Map([...map.scan(from, end, limit + writes.size, isDescending), ...writes])]
        .flatMap(([key, text]): Entry[] =>
          text !== undefined && key >= from && key < end ? [[key, text]] : [],
        )
        .sort(([a], [b]) => (a < b === isDescending ? 1 : -1))
        .slice(0, limit),
  }
}

/** Uncommitted writes to one queue's keys. Reads through the draft see them. */
export class Draft {
  readonly prefix: string
  /** How many more writes and characters the commit can take. */
  readonly room: Room
  /** By key, without the prefix. `undefined` deletes the key. */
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
    if (!this.writes.has(key)) this.room.writes -= 1
    this.writes.set(key, value)
    this.room.chars -= this.prefix.length + key.length + (value?.length ?? 0)
  }

  /** Scans the committed keys that begin with `kind`, and returns them without that prefix. */
  stored(kind: string, from: string, end: string, limit: number, isDescending = false): Entry[] {
    const start = this.prefix + kind
    return this.#map
      .scan(start + from, start + end, limit, isDescending)
      .map(([key, value]) => [key.slice(start.length), value])
  }

  writeLines(): void {
    for (const line of this.#lines.values()) line.write()
  }

  /** Returns the sorted index with this name. */
  line(name: string): Line {
    let line = this.#lines.get(name)
    if (line === undefined) this.#lines.set(name, (line = new Line(this, name)))
    return line
  }
}
