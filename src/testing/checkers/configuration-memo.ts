/** A set of linearized operations, as a bit set, with the model's state. Words before `firstWord` are all ones. */
interface Configuration<State> {
  readonly firstWord: number
  readonly words: Uint32Array
  readonly state: State
  readonly next: Configuration<State> | undefined
}

/** The approximate overhead of an entry, in words. */
const entryWords = 16

/**
 * Remembers the configurations that a linearizability search has visited, so that none is explored twice. They are
 * found by hash and then compared exactly, so a collision never changes a verdict.
 */
export class ConfigurationMemo<State> {
  readonly #equal: (a: State, b: State) => boolean
  readonly #buckets = new Map<number, Configuration<State>>()
  #words = 0

  constructor(equal: (a: State, b: State) => boolean) {
    this.#equal = equal
  }

  /** The approximate memory in use, in 32-bit words. */
  get words(): number {
    return this.#words
  }

  /** Returns false if it is known. In `placed`, all bits before `firstWord` are set, and none from `endWord` on. */
  add(hash: number, placed: Uint32Array, firstWord: number, endWord: number, state: State): boolean {
    const first = this.#buckets.get(hash)
    for (let entry = first; entry !== undefined; entry = entry.next) {
      if (samePlaced(entry, placed, firstWord, endWord) && this.#equal(entry.state, state)) return false
    }
    this.#buckets.set(hash, { firstWord, words: placed.slice(firstWord, endWord), state, next: first })
    this.#words += endWord - firstWord + entryWords
    return true
  }
}

function samePlaced(
  entry: Configuration<unknown>,
  placed: Uint32Array,
  firstWord: number,
  endWord: number,
): boolean {
  if (entry.firstWord !== firstWord || entry.words.length !== endWord - firstWord) return false
  for (let i = 0; i < entry.words.length; i++) if (entry.words[i] !== placed[firstWord + i]) return false
  return true
}
