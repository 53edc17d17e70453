/** @import { Post } from '../src/app/agents/records.ts' */
import { isPerson } from './text-parts.js'

/** As many as a worker sends to a page that connects. */
export const postsMax = 100

/** A list so short is still being filled: posts come into it at once. */
export const shortList = 10

/** So many posts may wait for their turn. Older ones are skipped, so that the list stays live. */
export const maxTurns = 3

/** The newest posts, and those of them that the reader sees. The rest waits for its turn, or until they ask for it. */
export class Timeline {
  /** @type {readonly Post[]} */
  shown = []
  /**
   * Not seen yet, newest first.
   * @type {readonly Post[]}
   */
  waiting = []
  /**
   * Ids of the last posts that came, also of those that were skipped.
   * @type {Set<string>}
   */
  #known = new Set()

  /**
   * Takes posts in any order, and any number of times.
   * @param {readonly Post[]} posts
   */
  add(posts) {
    const shown = new Set(this.shown.map(({ id }) => id))
    const fresh = posts.filter(({ id }) => !shown.has(id) && !this.#known.has(id) && this.#known.add(id))
    for (const id of this.#known) if (this.#known.size > 10 * postsMax) this.#known.delete(id)
    this.waiting = newest([...this.waiting, ...fresh])
    if (this.shown.length < shortList) this.showAll()
  }

  /** Shows one more post. People's posts go first, and are never skipped. */
  step() {
    const due = this.waiting.filter(({ author }, i) => i < maxTurns || isPerson(author))
    const next = due.findLast(({ author }) => isPerson(author)) ?? due.at(-1)
    if (next === undefined) return
    this.waiting = due.filter((post) => post !== next)
    this.showFirst(next)
  }

  /** @param {Post} post */
  showFirst(post) {
    this.remove([post.id])
    this.#known.add(post.id)
    this.shown = [post, ...this.shown].slice(0, postsMax)
  }

  showAll() {
    this.shown = newest([...this.waiting, ...this.shown])
    this.waiting = []
  }

  /** @param {readonly string[]} ids */
  remove(ids) {
    this.shown = this.shown.filter(({ id }) => !ids.includes(id))
    this.waiting = this.waiting.filter(({ id }) => !ids.includes(id))
  }
}

/** @param {Post[]} posts */
function newest(posts) {
  return posts.sort((a, b) => b.atMs - a.atMs || (a.id < b.id ? -1 : 1)).slice(0, postsMax)
}
