/** Ids remembered; whoever asks later misses the older ones. */
const maxIds = 10_000

/** Traces that some process keeps for what came of them, for the others that have a part in them and ask from time to time. Pure. */
export class ChosenTraces {
  readonly #ids = new Set<string>()
  /** Tells this list from that of another node. */
  readonly #list: string
  /** How many have left the list at its older end. */
  #gone = 0

  constructor(list: string) {
    this.#list = list
  }

  /** Returns those that are news. */
  add(ids: readonly string[]): readonly string[] {
    const news = ids.filter((id) => !this.#ids.has(id))
    for (const id of news) this.#ids.add(id)
    for (const id of this.#ids) {
      if (this.#ids.size <= maxIds) break
      this.#ids.delete(id)
      this.#gone += 1
    }
    return news
  }

  /** Those that came after `mark`, which an earlier answer gave; none for a mark of elsewhere. */
  since(mark: string | undefined): { readonly ids: readonly string[]; readonly mark: string } {
    const end = this.#gone + this.#ids.size
    const [list, seen] = mark?.split(':') ?? []
    const known = list === this.#list ? Number(seen) : end
    return { ids: [...this.#ids].slice(Math.max(0, known - this.#gone)), mark: `${this.#list}:${end}` }
  }
}
