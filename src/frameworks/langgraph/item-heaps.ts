// Stores each item of a thread, such as a message, only once. Each channel has a "heap": an append-only list of
// items, stored in segments. A checkpoint names its items by spans, so a conversation of any length is one span, and
// an edit or a fork adds only what is new. Only checkpoints add to a heap, since the forms that a message has in
// writes, inputs and sends would scatter it.
import { mapValues } from '../../core/base/map-values.ts'
import { Item, type Tree } from './value-codec.ts'

/** The items `from <= n < to`. The first of them is in the segment that starts at `segment`. */
export type Span = [heap: string, segment: number, from: number, to: number]
export type Stored = Tree<Span>

export interface Segment {
  readonly heap: string
  readonly start: number
  readonly texts: string[]
}

const continues = ([heap, , , to]: Span, [nextHeap, , from]: Span): boolean =>
  heap === nextHeap && to === from

/** A shorter value is repeated in each checkpoint, unless it is in a list. */
const maxInlineChars = 200

/** The segments of one thread that this process has read or written. */
export class ItemHeaps {
  chars = 0
  readonly #heaps = new Map<string, Item[]>()
  readonly #spanByText = new Map<string, Span>()

  add({ heap, start, texts }: Segment): void {
    const items = this.#heaps.get(heap) ?? []
    this.#heaps.set(heap, items)
    if (items[start] !== undefined) return
    for (const [at, text] of texts.entries()) {
      items[start + at] = new Item(text)
      this.#spanByText.set(text, [heap, start, start + at, start + at + 1])
      this.chars += text.length
    }
  }

  /** The parts of these values that must still be read. */
  missing(trees: readonly Stored[]): Span[] {
    return trees.flatMap((tree): Span[] => {
      if (typeof tree === 'string') return []
      if (!Array.isArray(tree)) return this.missing('items' in tree ? tree.items : Object.values(tree.fields))
      const [heap, segment, from, to] = tree
      const items = this.#heaps.get(heap) ?? []
      let first = from
      while (first < to && items[first] !== undefined) first += 1
      return first === to ? [] : [[heap, first === from ? segment : first, first, to]]
    })
  }

  unpack(tree: Stored): Tree<Item> {
    if (typeof tree === 'string') return tree
    if (Array.isArray(tree)) return this.#itemsOf(tree)[0] as Item
    if ('fields' in tree) return { fields: mapValues(tree.fields, (field) => this.unpack(field)) }
    return {
      items: tree.items.flatMap((item) => (Array.isArray(item) ? this.#itemsOf(item) : this.unpack(item))),
    }
  }

  /** Returns `pack`, which replaces items by spans for one commit. Pass its `segments` to `add` once stored. */
  packer(lengths: Map<string, number>) {
    const segments = new Map<string, Segment>()
    const added = new Map<string, Span>()
    const append = (heap: string, text: string): Span => {
      const length = lengths.get(heap) ?? 0
      const segment = segments.get(heap) ?? { heap, start: length, texts: [] }
      const place: Span = [heap, segment.start, length, length + 1]
      segment.texts.push(text)
      segments.set(heap, segment)
      lengths.set(heap, length + 1)
      added.set(text, place)
      return place
    }
    /** Without a heap, unknown items stay inline. */
    const pack = (tree: Tree, heap?: string, isListed = false): Stored => {
      if (typeof tree === 'string') {
        if (!isListed && tree.length <= maxInlineChars) return tree
        return (
          this.#spanByText.get(tree) ?? added.get(tree) ?? (heap === undefined ? tree : append(heap, tree))
        )
      }
      if ('fields' in tree) return { fields: mapValues(tree.fields, (field) => pack(field, heap)) }
      return { items: joined(tree.items.map((item) => pack(item, heap, true))) }
    }
    return { pack, segments }
  }

  #itemsOf([heap, , from, to]: Span): Item[] {
    return this.#heaps.get(heap)?.slice(from, to) ?? []
  }
}

/** Merges neighbouring spans of one heap. */
function joined(items: readonly Stored[]): Stored[] {
  const all: Stored[] = []
  for (const item of items) {
    const last = all.at(-1)
    if (Array.isArray(item) && Array.isArray(last) && continues(last, item)) last[3] = item[3]
    else all.push(Array.isArray(item) ? [...item] : item)
  }
  return all
}
