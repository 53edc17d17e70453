import { invalidArgument } from '../../core/contracts/errors.ts'

interface Branch<T> {
  readonly branches: Map<string, Branch<T>>
  readonly items: Set<T>
}

const maxDepth = 32

/**
 * Finds who listens to a subject. A subject is words with dots between: `orders.eu.placed`. In a pattern `*` stands for one word, and `>` at the end for one or
 * more, as in NATS.
 */
export class SubjectTree<T> {
  readonly #root: Branch<T> = newBranch()

  /** Returns what takes it out again. */
  add(pattern: string, item: T): () => void {
    const words = wordsOf('pattern', pattern, true)
    let branch = this.#root
    for (const word of words) {
      const next = branch.branches.get(word) ?? newBranch<T>()
      branch.branches.set(word, next)
      branch = next
    }
    branch.items.add(item)
    return () => this.#remove(this.#root, words, 0, item)
  }

  /** Each item once, however many of its patterns fit. */
  matching(subject: string): ReadonlySet<T> {
    const found = new Set<T>()
    collect(this.#root, wordsOf('subject', subject, false), 0, found)
    return found
  }

  /** True when nothing is left below the branch. */
  #remove(branch: Branch<T>, words: readonly string[], at: number, item: T): boolean {
    const word = words[at]
    if (word === undefined) branch.items.delete(item)
    else {
      const next = branch.branches.get(word)
      if (next !== undefined && this.#remove(next, words, at + 1, item)) branch.branches.delete(word)
    }
    return branch.items.size === 0 && branch.branches.size === 0
  }
}

function collect<T>(branch: Branch<T>, words: readonly string[], at: number, found: Set<T>): void {
  const word = words[at]
  if (word === undefined) {
    for (const item of branch.items) found.add(item)
    return
  }
  for (const name of [word, '*']) {
    const next = branch.branches.get(name)
    if (next !== undefined) collect(next, words, at + 1, found)
  }
  for (const item of branch.branches.get('>')?.items ?? []) found.add(item)
}

/** Throws `invalid-argument`. */
export function wordsOf(field: string, subject: string, mayBePattern: boolean): readonly string[] {
  const words = typeof subject === 'string' ? subject.split('.') : []
  const isRight = words.every((word, i) => {
    if (word === '*') return mayBePattern
    if (word === '>') return mayBePattern && i === words.length - 1
    return /^[^\s.*>\p{Cc}]+$/u.test(word)
  })
  if (isRight && words.length > 0 && words.length <= maxDepth) return words
  const form = `1 to ${maxDepth} dot-separated words, such as orders.eu.placed`
  throw invalidArgument(
    field,
    subject,
    mayBePattern ? `${form}; * stands for one word, > for the rest` : form,
  )
}

function newBranch<T>(): Branch<T> {
  return { branches: new Map(), items: new Set() }
}
