import { z } from 'zod'
import { type Althing, isAlthingError } from '../../althing.ts'
import { type Operation, operation } from '../api/operations.ts'
import { warningOf } from '../warning.ts'

const names = ['posts', 'claps', 'tips', 'reports', 'hidden'] as const
type Name = (typeof names)[number]

export const flushEveryMs = 1_000

/** The platform's counters. A worker adds up in memory, and writes each counter once a second. A crash loses that second. */
export class Totals {
  readonly #althing: Althing
  readonly #warn: (error: unknown) => void
  readonly #unwritten = new Map<Name, number>()
  #read: { readonly untilMs: number; readonly totals: Promise<object> } | undefined

  constructor(althing: Althing) {
    this.#althing = althing
    this.#warn = warningOf(althing, 'the totals cannot be written for now')
  }

  get operation(): Operation {
    const form = z.strictObject({})
    return operation({ name: 'totals', route: 'GET /totals', caller: 'anyone', form, run: () => this.read() })
  }

  add(name: Name, count = 1): void {
    if (count > 0) this.#unwritten.set(name, (this.#unwritten.get(name) ?? 0) + count)
  }

  /** Never rejects. */
  async flush(): Promise<void> {
    const counts = [...this.#unwritten]
    this.#unwritten.clear()
    await Promise.all(
      counts.map(async ([name, count]) => {
        try {
          await this.#althing.counters.add(`agora.${name}`, count)
        } catch (error) {
          this.#warn(error)
          // What may have been added is not added again.
          if (isAlthingError(error) && error.outcome === 'none') this.add(name, count)
        }
      }),
    )
  }

  /** All requests of one second share an answer. */
  read(): Promise<object> {
    const nowMs = performance.now()
    if (this.#read === undefined || nowMs >= this.#read.untilMs)
      this.#read = { untilMs: nowMs + flushEveryMs, totals: this.#readAll() }
    return this.#read.totals
  }

  async #readAll(): Promise<object> {
    const entryOf = async (name: Name) => [name, Number(await this.#althing.counters.get(`agora.${name}`))]
    return Object.fromEntries(await Promise.all(names.map(entryOf))) as object
  }
}
