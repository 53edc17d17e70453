import { setTimeout as wait } from 'node:timers/promises'
import type { ReadFeeds } from './audience.ts'

interface Batch {
  readonly authors: string[]
  readonly feeds: ReturnType<ReadFeeds>
}

/** As many as one transaction of the store can read. */
const authorsMax = 128
const gapMs = 20

/** Gathers the reads that fill inboxes: a round trip to the store costs far more than a key. A lone read does not wait. */
export class FeedReads {
  readonly #readFeeds: ReadFeeds
  #open: Batch | undefined
  #sentMs = Number.NEGATIVE_INFINITY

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
    // The actors' batches leave at the same multiples, so all share a packet.
    const isBusy = performance.now() - this.#sentMs < gapMs
    const feeds = wait(isBusy ? gapMs - (Date.now() % gapMs) : 0).then(() => {
      if (this.#open?.authors === authors) this.#open = undefined
      this.#sentMs = performance.now()
      return this.#readFeeds(authors)
    })
    this.#open = { authors, feeds }
    return this.#open
  }
}
