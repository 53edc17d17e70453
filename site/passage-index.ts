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
  /** Guides rank above references, internals and the changelog. */
  readonly isGuide: boolean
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

const fillers = /^(a|an|the|how|do|i|my|to|of|from|in|on|for|with|is|and)$/i

/** Makes "retries" meet "retry", and "rotating" meet "rotate". */
function stemOf(word: string): string {
  return word.toLowerCase().replace(/(?<=[a-z]{3})(ie[sd]|ing|e[sd]|[ey]|(?<!s)s)$/, '')
}

function termsOfText(text: string): string[] {
  return (text.match(words) ?? []).flatMap((word) =>
    chinese.test(word) ? [...Array.from(word), ...pairsOf(word)] : word,
  )
}

function termsOfQuery(query: string): string[] {
  const all = query.match(words) ?? []
  const telling = all.filter((word) => !fillers.test(word))
  return (telling.length > 0 ? telling : all).flatMap((word) =>
    chinese.test(word) && word.length > 1 ? pairsOf(word) : word,
  )
}

export class PassageIndex {
  readonly #passages: readonly Passage[]
  readonly #index = new MiniSearch<Passage & { id: number }>({
    fields: ['name', 'heading', 'page', 'text'],
    tokenize: termsOfText,
    // The whole word stays, for queries that are still being typed.
    processTerm: (word) => [...new Set([word.toLowerCase(), stemOf(word)])],
    searchOptions: {
      processTerm: stemOf,
      boostDocument: (id: number) => (this.#passages[id]?.isGuide ? 1 : 0.3),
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
    return found
      .map(({ id, terms }) => {
        const passage = this.#passages[id as number] as Passage
        return { ...passage, terms, tier: tierOf(passage, query) }
      })
      .toSorted((a, b) => a.tier - b.tier)
      .slice(0, hitsMax)
  }
}

/** A lower tier comes first, whatever the scores. */
function tierOf({ name, page, heading, address, text, isGuide }: Passage, query: string): number {
  const wanted = termsOfQuery(query).map(stemOf)
  const isExact =
    termsOfQuery(heading || page)
      .map(stemOf)
      .join() === wanted.join()
  if (name === '' ? address.includes('errors.html#') && heading === query.trim() : isExact) return 0
  const title = termsOfText(heading || name).map(stemOf)
  if (isGuide && wanted.every((term) => title.includes(term))) return isExact ? 1 : 2
  // Variables, metrics and flags are indexed as separate words, but are meant as a whole.
  if (/_|^--/.test(query) && text.includes(query.trim())) return address.includes('reference/') ? 2 : 3
  // The name of a command or of an export, as it is written.
  return heading === query.trim() && /^althing |[a-z][A-Z]/.test(heading) ? 3 : 4
}
