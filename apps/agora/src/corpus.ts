import { readdir, readFile } from 'node:fs/promises'
import { fileURLToPath } from 'node:url'
import { limits } from './limits.ts'
import type { SeededRandom } from './seeded-random.ts'
import { topicsLengthMax, withTopics } from './topics.ts'

/** Leaves room for a mention, and for the hashtags. */
const passageLengthMax = limits.postLengthMax - '@ '.length - limits.handleLengthMax - topicsLengthMax

/** Real text, cut into posts. */
export class Corpus {
  /** No two are the same. */
  readonly #posts: readonly string[]
  readonly #tags: readonly string[]
  readonly #words: readonly string[]

  constructor(passages: readonly string[]) {
    if (passages.length === 0) throw new Error('the corpus has no passage')
    this.#posts = [...new Set(passages.map((passage) => withTopics(shorten(passage, passageLengthMax))))]
    const all = this.#posts.join(' ')
    this.#tags = all.match(/(?<= #)[a-z]+/g) ?? ['agora']
    this.#words = all.match(/(?<= )[a-z]{6,20}(?= )/g) ?? ['agora']
  }

  /** The text files of `corpus/`, one passage a line. */
  static async load(folder: string = corpusFolder()): Promise<Corpus> {
    const names = (await readdir(folder)).filter((name) => name.endsWith('.txt')).sort()
    const texts = await Promise.all(names.map((name) => readFile(`${folder}/${name}`, 'utf8')))
    return new Corpus(texts.flatMap((text) => text.split('\n')).filter((line) => line.trim() !== ''))
  }

  /** A passage, or as many whole sentences of one as a post may hold, with hashtags. */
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

/** Beside `src`, in the sources and in what the build makes of them. */
function corpusFolder(): string {
  return fileURLToPath(new URL('../corpus', import.meta.url))
}

function shorten(text: string, lengthMax: number): string {
  if (text.length <= lengthMax) return text
  let kept = ''
  for (const sentence of sentencesOf(text)) {
    if (kept.length + sentence.length + 1 > lengthMax) break
    kept = kept === '' ? sentence : `${kept} ${sentence}`
  }
  return kept === '' ? `${text.slice(0, text.lastIndexOf(' ', lengthMax - 1))}…` : kept
}

function sentencesOf(text: string): string[] {
  return text.split(/(?<=[.!?]["']?) (?=["']?[A-Z])/)
}
