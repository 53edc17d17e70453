// A `Line` is a sorted index of a queue, which maps places (sort keys) to values. It is stored in pages, so that a
// batch of jobs writes it once. A page's key is its bound: the greatest place that it may hold. A page that has grown
// splits when it is written, and an empty one is deleted.
import { firstWhere } from '../../../core/base/first-where.ts'
import { lastPlace } from './layout.ts'

export type Entry = readonly [place: string, value: string]

/** How much one commit can still take. The drafts of all its queues share it. */
export interface Room {
  writes: number
  chars: number
}

interface Keys {
  readonly room: Room
  get(key: string): string | undefined
  set(key: string, value: string | undefined): void
  stored(prefix: string, from: string, end: string, limit: number, isDescending?: boolean): Entry[]
}

interface Page {
  readonly bound: string
  /** No other page has a place from this one up to `bound`. */
  from: string
  /** Each row is a place, a tab and a value. */
  readonly rows: string[]
  chars: number
  /** How many of the commit's writes are reserved for this page. It is 0 while the page is unchanged. */
  reservedWrites: number
}

const maxPageChars = 1_024
const lastBound = '~'

export class Line {
  readonly #keys: Keys
  readonly #name: string
  /** The pages that were read, in order. */
  readonly #pages: Page[] = []

  constructor(keys: Keys, name: string) {
    this.#keys = keys
    this.#name = name
  }

  // Sets or deletes an entry, and takes the cost from the commit's room. A row costs two separators more than its text.
  set(place: string, value: string | undefined): void {
    const page = this.#pageAt(place)
    const { rows } = page
    const { room } = this.#keys
    const at = firstWhere(rows.length, (index) => (rows[index] as string) > place)
    if (page.reservedWrites === 0) room.chars -= page.chars
    if (rows[at]?.[place.length] === '\t' && rows[at].startsWith(place))
      page.chars -= (rows.splice(at, 1)[0] as string).length + 1
    if (value !== undefined) {
      rows.splice(at, 0, `${place}\t${value}`)
      page.chars += place.length + value.length + 2
      room.chars -= place.length + value.length + 2
    }
    for (; page.reservedWrites < splitCountOf(page); page.reservedWrites++) room.writes -= 1
  }

  /** Returns the first entry after a place. */
  first(after = ''): Entry | undefined {
    // A newline sorts after the tab that ends a place, so this skips the row of `after` itself.
    const behind = after && `${after}\n`
    for (let page = this.#pageAt(after); ; page = this.#pageAt(`${page.bound}\0`)) {
      const row = page.rows.find((each) => each > behind)
      if (row !== undefined) return entryOf(row)
      if (page.bound >= lastBound) return undefined
    }
  }

  /** Returns committed entries with `from <= place < end`, in any order: at least the first or the last `count`. */
  read(from: string, end: string, count: number, isDescending: boolean): Entry[] {
    // The page that holds `end` has the first bound at or after it.
    const [edge] = end === lastPlace ? [] : this.#keys.stored(this.#name, end, lastPlace, 1)
    const boundsEnd = edge === undefined ? end : `${edge[0]}\0`
    // Guess how many pages hold `count` entries, plus a partial page at each end. Read more if the guess was low.
    for (let limit = 2 + Math.ceil(count / 16); ; limit *= 4) {
      const pages = this.#keys.stored(this.#name, from, boundsEnd, limit, isDescending)
      const entries = pages
        .flatMap(([, text]) => text.split('\n').map(entryOf))
        .filter(([place]) => place >= from && place < end)
      if (entries.length >= count || pages.length < limit) return entries
    }
  }

  write(): void {
    for (const page of this.#pages) {
      if (page.reservedWrites === 0) continue
      const { rows, bound } = page
      const size = Math.ceil(rows.length / splitCountOf(page))
      while (rows.length > size) {
        const part = rows.splice(0, size)
        this.#keys.set(this.#name + entryOf(part.at(-1) as string)[0], part.join('\n'))
      }
      this.#keys.set(this.#name + bound, rows.join('\n') || undefined)
    }
  }

  /** Returns the page on which a place belongs, and reads it if needed. */
  #pageAt(place: string): Page {
    const pages = this.#pages
    const at = firstWhere(pages.length, (index) => (pages[index] as Page).bound >= place)
    const known = pages[at]
    if (known !== undefined && known.from <= place) return known
    const [bound, text] = this.#storedAt(place)
    if (known !== undefined && known.bound <= bound) return Object.assign(known, { from: place })
    const rows = text === '' ? [] : text.split('\n')
    const page = { bound, from: place, rows, chars: text.length, reservedWrites: 0 }
    pages.splice(at, 0, page)
    return page
  }

  /** Reads that page. Most places are on the last one, whose key a remote map can fetch before the place is known. */
  #storedAt(place: string): Entry {
    const last = place === '' ? undefined : this.#keys.get(this.#name + lastBound)
    if (last !== undefined && last < place) return [lastBound, last]
    return this.#keys.stored(this.#name, place, lastPlace, 1)[0] ?? [lastBound, '']
  }
}

function splitCountOf({ chars, rows }: Page): number {
  return Math.max(1, Math.min(rows.length, Math.ceil(chars / maxPageChars)))
}

function entryOf(row: string): Entry {
  const tab = row.indexOf('\t')
  return [row.slice(0, tab), row.slice(tab + 1)]
}
