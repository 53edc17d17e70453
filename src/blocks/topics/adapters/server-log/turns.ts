import { refusal } from '../../../../core/contracts/errors.ts'

const maxWaiting = 10_000

/** Runs appends with the same key one at a time. Beyond 10,000 waiting ones, it refuses more with `overloaded`. */
export class Turns {
  readonly #last = new Map<string, Promise<unknown>>()
  #waiting = 0

  /** `work` is skipped if its signal has fired by its turn. */
  async take<T>(key: string, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    if (this.#waiting >= maxWaiting)
      throw refusal(
        'overloaded',
        `${maxWaiting} appends are already queued; await some before publishing more`,
      )
    const begin = async (): Promise<T> => {
      if (signal.aborted) throw refusal('aborted', 'the call was abandoned by its caller')
      return await work()
    }
    const turn = this.#last.get(key)?.then(begin, begin) ?? begin()
    this.#last.set(key, turn)
    this.#waiting++
    try {
      return await turn
    } finally {
      this.#waiting--
      if (this.#last.get(key) === turn) this.#last.delete(key)
    }
  }
}
