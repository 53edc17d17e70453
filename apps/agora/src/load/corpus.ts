import { generatePosts } from './post-generator.ts'
import { SeededRandom } from './seeded-random.ts'

/** The posts that agents write, and the tags and words that they look for. */
export class Corpus {
  /** No two are the same. */
  readonly #posts: readonly string[]
  readonly #tags: readonly string[]
  readonly #words: readonly string[]

  constructor(posts: readonly string[] = generatePosts(new SeededRandom(1))) {
    this.#posts = [...new Set(posts)]
    const all = this.#posts.join(' ')
    this.#tags = all.match(/(?<= #)[a-z]+/g) ?? ['agora']
    this.#words = all.match(/(?<= )[a-z]{6,20}(?= )/g) ?? ['agora']
  }

  post(random: SeededRandom): string {
    return this.postAt(random.below(this.#posts.length))
  }

  /** The posts in turn, over and over. */
  postAt(turn: number): string {
    return this.#posts[turn % this.#posts.length] as string
  }

  /** Drawn as often as posts have it. */
  tag(random: SeededRandom): string {
    return random.pick(this.#tags) as string
  }

  /** A word to search for. */
  word(random: SeededRandom): string {
    return random.pick(this.#words) as string
  }
}
