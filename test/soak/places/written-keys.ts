import type { Althing } from 'althing'
import { asAlthingError } from '../../../src/core/contracts/errors.ts'

/** Puts each key once, and finds out later whether an acknowledged put was lost or any was applied twice. */
export class WrittenKeys {
  /** Calls that failed, by their code. */
  readonly failures: Record<string, number> = {}
  readonly #acknowledged = new Set<string>()
  readonly #unknown = new Set<string>()
  readonly #problems = new Set<string>()
  #count = 0

  get acknowledged(): number {
    return this.#acknowledged.size
  }

  /** Resolves with the key, where the put was acknowledged. */
  async put({ store }: Althing): Promise<string | undefined> {
    const key = `once/${this.#count++}`
    try {
      await store.put(key, key)
      this.#acknowledged.add(key)
      return key
    } catch (error) {
      if (this.#failed(error) !== 'none') this.#unknown.add(key)
      return undefined
    }
  }

  async readBack({ store }: Althing, key: string): Promise<void> {
    try {
      if ((await store.get(key))?.value !== key) this.#problems.add(`${key} was not read after its put`)
    } catch (error) {
      this.#failed(error)
    }
  }

  /** Call it when no put is under way. */
  async problems({ raw }: Althing): Promise<string[]> {
    const missing = new Set(this.#acknowledged)
    const problems = [...this.#problems]
    for (let from: string | undefined = 'once/'; from !== undefined;) {
      const { kvs, more } = await raw.range(
        { key: from, end: 'once0', keysOnly: true, limit: 5_000 },
        { timeoutMs: 60_000 },
      )
      for (const { key, version } of kvs) {
        if (version !== 1) problems.push(`${key} was written ${version} times`)
        if (!missing.delete(key) && !this.#unknown.has(key))
          problems.push(`${key} is there, though its put was refused`)
      }
      from = more ? `${kvs.at(-1)?.key}\0` : undefined
    }
    return [...problems, ...[...missing].map((key) => `${key} was acknowledged and is lost`)].slice(0, 20)
  }

  #failed(cause: unknown): string | undefined {
    const { code, message, retryable, outcome } = asAlthingError(cause)
    this.failures[code] = (this.failures[code] ?? 0) + 1
    if (!retryable) this.#problems.add(`a call failed that may not be retried: ${code}, ${message}`)
    return outcome
  }
}
