import { setImmediate as endOfTurn } from 'node:timers/promises'
import type { ReadFeeds } from './audience.ts'

interface Batch {
  readonly authors: string[]
  readonly feeds: ReturnType<ReadFeeds>
}

/** As many as one transaction of the store can read. */
const authorsMax = 128

/** Gathers the reads of one turn: a round trip to the store costs far more than a key. */
export class FeedReads {
  readonly #readFeeds: ReadFeeds
  #open: Batch | undefined

  constructor(readFeeds: ReadFeeds) {
    this.#readFeeds = readFeeds
  }

  readonly read: ReadFeeds = async (authors) => {
    const fits = this.#open !== undefined && this.#open.authors.length + authors.length <= authorsMax
    const batch = fits ? (this.#open as Batch) : this.#begin()
    const end = batch.authors.push(...authors)
    return (await batch.feeds).slice(end - authors.length, end)
  }

  #begin(): Batch {
    const authors: string[] = []
    const feeds = endOfTurn().then(() => {
      if (this.#open?.authors === authors) this.#open = undefined
      return this.#readFeeds(authors)
    })
    this.#open = { authors, feeds }
    return this.#open
  }
}
