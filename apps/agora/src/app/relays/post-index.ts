import type { Post } from '../agents/records.ts'

const word = /[\p{L}\p{M}\p{N}_]{2,}/gu

/** The form in which words are found: `Été` and `ÉTÉ` are the same. */
export function wordsIn(text: string): string[] {
  return text.normalize('NFC').toLowerCase().match(word) ?? []
}

interface Generation {
  readonly posts: Post[]
  /** For each word, the places in `posts` that have it, ascending. */
  readonly places: Map<string, number[]>
}

/** Finds the newest posts by their words. It has two generations and drops the older as a whole, so forgetting costs nothing. */
export class PostIndex {
  readonly #generationSize: number
  #generations: readonly [Generation, ...Generation[]] = [{ posts: [], places: new Map() }]

  /** It keeps between half of `postsMax` and all of it. */
  constructor(postsMax: number) {
    this.#generationSize = postsMax / 2
  }

  add(post: Post): void {
    const [young] = this.#generations
    const place = young.posts.push(post) - 1
    for (const each of wordsIn(post.text)) {
      const places = young.places.get(each)
      if (places === undefined) young.places.set(each, [place])
      else if (places.at(-1) !== place) places.push(place)
    }
    // Texts of made-up words would otherwise take far more room than others.
    if (young.posts.length >= this.#generationSize || young.places.size >= 10 * this.#generationSize)
      this.#generations = [{ posts: [], places: new Map() }, young]
  }

  /** Posts with all of the words, newest first. */
  find(words: readonly string[], limit: number, isShown: (post: Post) => boolean): Post[] {
    const found: Post[] = []
    for (const { posts, places } of this.#generations) {
      const lists = words.map((each) => places.get(each) ?? [])
      const [rarest = [], ...others] = lists.sort((a, b) => a.length - b.length)
      for (let i = rarest.length - 1; i >= 0 && found.length < limit; i--) {
        const place = rarest[i] as number
        const post = posts[place] as Post
        if (others.every((list) => has(list, place)) && isShown(post)) found.push(post)
      }
    }
    return found
  }
}

function has(ascending: readonly number[], wanted: number): boolean {
  let [low, high] = [0, ascending.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((ascending[middle] as number) < wanted) low = middle + 1
    else high = middle
  }
  return ascending[low] === wanted
}
