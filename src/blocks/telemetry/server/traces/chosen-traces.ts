/** The most ids that are remembered. A process that asks too late misses the older ones. */
const maxIds = 10_000

/**
 * The ids of the traces that some process keeps because of their outcome, such as a failure. The other processes poll
 * this list, so that they keep their parts of those traces too. Pure.
 */
export class ChosenTraces {
  readonly #ids = new Set<string>()
  /** Distinguishes this list's cursors from those of another node's list. */
  readonly #listId: string
  /** How many ids have been dropped from the older end. */
  #dropped = 0

  constructor(list: string) {
    this.#listId = list
  }

  /** Adds ids, and returns those that were not known yet. */
  add(ids: readonly string[]): readonly string[] {
    const newIds = ids.filter((id) => !this.#ids.has(id))
    for (const id of newIds) this.#ids.add(id)
    for (const id of this.#ids) {
      if (this.#ids.size <= maxIds) break
      this.#ids.delete(id)
      this.#dropped += 1
    }
    return newIds
  }

  /** Returns the ids added after the cursor `mark`, and a new cursor. Another list's cursor gives no ids. */
  since(mark: string | undefined): { readonly ids: readonly string[]; readonly mark: string } {
    const end = this.#dropped + this.#ids.size
    const [list, seen] = mark?.split(':') ?? []
    const known = list === this.#listId ? Number(seen) : end
    return { ids: [...this.#ids].slice(Math.max(0, known - this.#dropped)), mark: `${this.#listId}:${end}` }
  }
}
