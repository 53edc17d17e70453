// Finds passages by English words, Chinese words, names in code and error codes.
import MiniSearch from 'minisearch'

export interface Passage {
  /** From the root of the site. */
  readonly address: string
  readonly page: string
  /** The titles of the page, in its first passage only. */
  readonly name: string
  /** Empty in the first passage of a page. */
  readonly heading: string
  readonly text: string
}

export interface Hit extends Passage {
  /** As they stand in the passage, in lower case. */
  readonly terms: readonly string[]
}

const hitsMax = 20
const words = /\p{Script=Han}+|[\p{Script=Latin}\p{N}]+/gu
const chinese = /\p{Script=Han}/u

/** Chinese has no spaces, so it is searched by pairs of neighbouring characters. */
function pairsOf(run: string): string[] {
  const characters = Array.from(run)
  return characters.slice(1).map((character, index) => `${characters[index]}${character}`)
}

function termsOfText(text: string): string[] {
  return (text.match(words) ?? []).flatMap((word) =>
    chinese.test(word) ? [...Array.from(word), ...pairsOf(word)] : word,
  )
}

function termsOfQuery(query: string): string[] {
  return (query.match(words) ?? []).flatMap((word) =>
    chinese.test(word) && word.length > 1 ? pairsOf(word) : word,
  )
}

export class PassageIndex {
  readonly #passages: readonly Passage[]
  readonly #index = new MiniSearch<Passage & { id: number }>({
    fields: ['name', 'heading', 'page', 'text'],
    tokenize: termsOfText,
    searchOptions: {
      tokenize: termsOfQuery,
      boost: { name: 6, heading: 3 },
      prefix: (term) => !chinese.test(term),
    },
  })

  static async of(passages: readonly Passage[]): Promise<PassageIndex> {
    const index = new PassageIndex(passages)
    await index.#index.addAllAsync(
      passages.map((passage, id) => ({ ...passage, id })),
      { chunkSize: 100 },
    )
    return index
  }

  private constructor(passages: readonly Passage[]) {
    this.#passages = passages
  }

  /** Passages with all the words. Without any, those with some of them or with similar ones. */
  search(query: string): Hit[] {
    const all = this.#index.search(query, { combineWith: 'AND' })
    const found =
      all.length > 0 ? all : this.#index.search(query, { fuzzy: (term) => term.length > 4 && 0.2 })
    const hits = found.map(({ id, terms }) => ({ ...(this.#passages[id as number] as Passage), terms }))
    // A page of exactly this name comes first, and so does the section of an error code.
    const wanted = query.trim().toLowerCase()
    const isNamed = ({ name, page, heading, address }: Hit) =>
      name === '' ? address.includes('errors.html#') && heading === wanted : page.toLowerCase() === wanted
    return [...hits.filter(isNamed), ...hits.filter((hit) => !isNamed(hit))].slice(0, hitsMax)
  }
}
