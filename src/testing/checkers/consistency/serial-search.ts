import type { Verdict } from '../verdict.ts'
import type { Access } from './accesses.ts'
import type { Precedence } from './precedence.ts'

/**
 * Searches for a total order of all accesses in which each read returns the last write. A write is placed only when
 * the value before it has no reads left, so the search state is just how far each chain (session) has come (Biswas
 * and Enea, "On the Complexity of Checking Transactional Consistency", 2019).
 */
export class SerialSearch {
  readonly #order: Precedence
  /** For each chain: how many of its accesses are placed. */
  readonly #placed: Int32Array
  /** For each key: how many reads of its current value are not placed yet. */
  readonly #readsLeft = new Map<string, number>()
  /** For each writer: the key of each read that returned its value. */
  readonly #keysRead = new Map<Access | undefined, string[]>()

  constructor(order: Precedence) {
    this.#order = order
    this.#placed = new Int32Array(order.chains.length)
    for (const { reads } of order.accesses)
      for (const [key, writer] of reads) {
        if (!this.#keysRead.has(writer)) this.#keysRead.set(writer, [])
        this.#keysRead.get(writer)?.push(key)
      }
    this.#count(this.#keysRead.get(undefined) ?? [], 1)
  }

  /** Searches depth first. `path` holds the placed accesses, each with the alternatives that are still untried. */
  run(maxSteps: number): Verdict {
    const visited = new Set<string>()
    const path: { readonly access: Access; readonly others: Access[] }[] = []
    let choices = this.#choices()
    for (let steps = 0; path.length < this.#order.accesses.length; steps++) {
      if (steps === maxSteps) return 'unknown'
      const access = choices.shift()
      if (access === undefined) {
        const last = path.pop()
        if (last === undefined) return 'violation'
        this.#move(last.access, -1)
        choices = last.others
        continue
      }
      this.#move(access, 1)
      path.push({ access, others: choices })
      const state = this.#placed.join()
      choices = visited.has(state) ? [] : this.#choices()
      visited.add(state)
    }
    return 'ok'
  }

  /** Tries earlier calls first, as real time is a good guess. An access that nobody reads is always a best choice. */
  #choices(): Access[] {
    const ready = this.#order.chains
      .flatMap((chain, i) => chain[this.#placed[i] as number] ?? [])
      .filter((access) => this.#isReady(access))
    const harmless = ready.find((access) => !this.#keysRead.has(access))
    return harmless === undefined ? ready.sort((a, b) => a.id - b.id) : [harmless]
  }

  /** Whether the access's whole past is placed, and no other access has yet to read a value that it overwrites. */
  #isReady(access: Access): boolean {
    if (this.#order.pastOf(access).some((count, i) => count > (this.#placed[i] as number))) return false
    const { reads, writes } = access
    return [...writes.keys()].every((key) => (this.#readsLeft.get(key) ?? 0) === (reads.has(key) ? 1 : 0))
  }

  /** Places the access (1), or takes that back (-1). */
  #move(access: Access, by: 1 | -1): void {
    ;(this.#placed[this.#order.chainOf(access)] as number) += by
    this.#count(access.reads.keys(), -by)
    this.#count(this.#keysRead.get(access) ?? [], by)
  }

  #count(keys: Iterable<string>, by: number): void {
    for (const key of keys) this.#readsLeft.set(key, (this.#readsLeft.get(key) ?? 0) + by)
  }
}
