import { exactJson } from '../../core/base/exact-json.ts'
import { AlthingError, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { Leadership } from './election-types.ts'
import { type ElectionEntry, type ElectionKeys, nameHeir } from './election-view.ts'
import type { ExclusiveHold } from '../../core/block/exclusive-hold.ts'
import { shortText } from '../../core/block/names.ts'
import { RightHandle } from '../../core/block/right.ts'

export interface LeadershipDetails {
  readonly store: Store
  readonly election: string
  readonly keys: ElectionKeys
  readonly candidate: string
  readonly electedAtMs: number
}

/** The handle that `elections.campaign` returns. See {@link Leadership} for its members. */
export class LeadershipHandle extends RightHandle implements Leadership {
  readonly #details: LeadershipDetails
  readonly #hold: ExclusiveHold
  readonly #onEnd: () => void

  constructor(details: LeadershipDetails, hold: ExclusiveHold, onEnd: () => void) {
    super(hold)
    this.#details = details
    this.#hold = hold
    this.#onEnd = onEnd
    hold.lost.addEventListener('abort', onEnd, { once: true })
  }

  get election(): string {
    return this.#details.election
  }

  get candidate(): string {
    return this.#details.candidate
  }

  get term(): number {
    return this.token
  }

  get isLeader(): boolean {
    return this.isHeld
  }

  async proclaim(value: string): Promise<void> {
    const text = shortText('value', value, 65_536) ?? ''
    const { candidate, electedAtMs } = this.#details
    await this.#hold.setValue(
      exactJson({ candidate, value: text, atMs: electedAtMs } satisfies ElectionEntry),
    )
  }

  async resign(): Promise<void> {
    this.#onEnd()
    await this.#hold.release()
  }

  async transfer(candidate: string): Promise<void> {
    const { store, keys } = this.#details
    const key = keys.candidate(candidate)
    const { kvs } = await store.range({ key, keysOnly: true })
    const found = kvs[0]
    if (found === undefined) throw this.#notCandidate(candidate)
    const { compare, then } = nameHeir(keys, { ...found, id: candidate })
    try {
      if (!(await this.#hold.handOver(then, compare))) throw this.#notCandidate(candidate)
    } catch (error) {
      // The transfer may have been applied, so another candidate may lead now. This one must resign.
      if (isAlthingError(error) && error.outcome === 'unknown') await this.#resignQuietly()
      throw error
    }
    await this.#resignQuietly()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.resign()
  }

  /** A failure is harmless: the lease expires by itself. */
  async #resignQuietly(): Promise<void> {
    await this.resign().catch(() => {})
  }

  #notCandidate(candidate: string): AlthingError {
    return refusal('not-found', `"${candidate}" is not a candidate in election "${this.election}"`, {
      election: this.election,
      candidate,
    })
  }
}
