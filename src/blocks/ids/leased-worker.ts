import { kvsOf, putJson, writtenAt } from '../../core/block/key-operations.ts'
import type { StoreParts } from '../../core/block/store-parts.ts'
import { AlthingError, isAlthingError } from '../../core/contracts/errors.ts'
import type { CallOptions, Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { fencedTxn, staleToken } from '../../core/block/fencing.ts'
import type { KeptLease } from '../../core/leases/kept-lease.ts'
import { randomId } from '../../core/block/names.ts'
import type { IdWindow } from '../../protocols/snowflake/sequence.ts'
import type { Tenure } from './tenure.ts'
import { decodeMark, type WorkerMark } from './worker-records.ts'

export interface LeasedWorkerOptions extends StoreParts {
  readonly lease: KeptLease
  readonly worker: number
  readonly window: IdWindow
  /** Create revision of the held key, which is the revision of the mark, too: one transaction wrote both. */
  readonly token: number
  readonly heldKey: string
  readonly markKey: string
}

const maxUnanswered = 32
const releaseTimeoutMs = 2_000

/** A worker id held on a lease. Its mark only moves under the fence of the held key, and from the value this holder knows. */
export class LeasedWorker implements Tenure {
  readonly worker: number
  readonly token: number
  readonly window: IdWindow
  readonly #options: LeasedWorkerOptions
  readonly #lost = new AbortController()
  /** Nonces of writes of which no answer came: any of them may be in the store, or come there still. */
  #unanswered: readonly string[] = []
  #markRevision: number
  #isOver = false
  #released: Promise<void> | undefined

  constructor(options: LeasedWorkerOptions) {
    this.#options = options
    this.worker = options.worker
    this.token = options.token
    this.window = options.window
    this.#markRevision = options.token
    const { lost } = options.lease
    const onLost = (): void => this.#lose(lost.reason as AlthingError)
    if (lost.aborted) onLost()
    else lost.addEventListener('abort', onLost, { once: true })
  }

  get isHeld(): boolean {
    return !this.#isOver && this.#options.lease.isValid
  }

  get lost(): AbortSignal {
    return this.#lost.signal
  }

  async extend(until: number, options?: CallOptions): Promise<void> {
    try {
      // The second time when an unanswered write of our own turns out to have been made.
      if (!(await this.#write(until, options)) && !(await this.#write(until, options))) throw this.#stale()
    } catch (error) {
      if (isAlthingError(error, 'stale-token')) this.#lose(error)
      throw error
    }
  }

  release(usedUntil: number): Promise<void> {
    this.#released ??= this.#release(usedUntil)
    return this.#released
  }

  async #release(usedUntil: number): Promise<void> {
    const wasHeld = this.isHeld
    this.#isOver = true
    try {
      if (wasHeld) await this.#write(usedUntil, { timeoutMs: releaseTimeoutMs })
    } catch (error) {
      this.#log(
        'could not record when a Snowflake ID generator stopped; the next generator with the same worker id may have to wait briefly',
        error,
      )
    }
    if (!wasHeld) {
      // A copy of this process may go on with the lease; and one that has lapsed ends by itself.
      this.#options.lease.abandon()
      return
    }
    try {
      await this.#options.lease.release({ timeoutMs: releaseTimeoutMs })
    } catch (error) {
      this.#log('could not revoke the lease of a released worker id; it will expire', error)
    }
  }

  /**
   * Moves the mark. False when an earlier write of our own had moved it meanwhile.
   *
   * The write is believed only when it is read back with the nonce of this very call: in a machine that was copied with its memory both copies speak to
   * the store with one session, and the store answers the second as if it were the first.
   */
  async #write(until: number, options?: CallOptions): Promise<boolean> {
    const { store, world, heldKey, markKey } = this.#options
    const nonce = nonceOf(world)
    this.#unanswered = [...this.#unanswered, nonce].slice(-maxUnanswered)
    const { succeeded, replies } = await fencedTxn(
      store,
      { key: heldKey, token: this.token },
      {
        compare: [writtenAt(markKey, this.#markRevision)],
        then: [putJson(markKey, { until, token: this.token, nonce } satisfies WorkerMark)],
        else: [{ op: 'range', key: markKey }],
      },
      options,
    )
    if (succeeded) {
      const revision = await revisionOfMark(store, markKey, nonce, options)
      if (revision === undefined) throw this.#stale()
      this.#markRevision = revision
      this.#unanswered = []
      return true
    }
    const [mark] = kvsOf({ replies })
    const earlier = this.#unanswered.filter((each) => each !== nonce)
    if (mark === undefined || !earlier.includes(decodeMark(mark).nonce)) throw this.#stale()
    this.#markRevision = mark.modRevision
    this.#unanswered = []
    return false
  }

  #stale(): AlthingError {
    return staleToken({ key: this.#options.heldKey, token: this.token })
  }

  #lose(error: AlthingError): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#lost.abort(error)
  }

  #log(message: string, error: unknown): void {
    this.#options.world.logger.log('debug', message, { worker: this.worker, error: String(error) })
  }
}

/** Revision at which the mark was written with this nonce; `undefined` when it is another's now. */
export async function revisionOfMark(
  store: Store,
  key: string,
  nonce: string,
  options?: CallOptions,
): Promise<number | undefined> {
  const mark = (await store.range({ key }, options)).kvs[0]
  return mark !== undefined && decodeMark(mark).nonce === nonce ? mark.modRevision : undefined
}

/** Two copies of one process may draw the same random numbers; what their clocks show is not the same. */
export function nonceOf(world: World): string {
  return `${randomId(world)}-${world.clock.monotonicMs().toString(36)}`
}
