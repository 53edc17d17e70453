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
  /** The create revision of `heldKey`. It is also the mark's first revision, since one transaction wrote both. */
  readonly token: number
  readonly heldKey: string
  readonly markKey: string
}

const maxUnanswered = 32
const releaseTimeoutMs = 2_000

/**
 * One Snowflake worker ID, held on a lease. Its "mark" in the store bounds the timestamps that may be used. The mark
 * moves only under this holder's fence, and only from the revision that this holder knows.
 */
export class LeasedWorker implements Tenure {
  readonly worker: number
  readonly token: number
  readonly window: IdWindow
  readonly #options: LeasedWorkerOptions
  readonly #lost = new AbortController()
  /** The nonces of mark writes that got no answer. Any of them may have been applied, or may still be. */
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
      // The second write is needed if an earlier, unanswered write turns out to have been applied.
      const isWritten = (await this.#write(until, options)) || (await this.#write(until, options))
      if (!isWritten) throw this.#stale()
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
      // A clone of this process may still use the lease, and a lapsed lease ends by itself.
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
   * Moves the mark. Returns false if an earlier write of this holder had moved it meanwhile.
   *
   * A write counts only once it is read back with this call's nonce. Two clones of a virtual machine share one store
   * session, so the store would answer the second clone's write as a repeat of the first.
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

/** The revision at which the mark was written with this nonce. `undefined` if another write has replaced it. */
export async function revisionOfMark(
  store: Store,
  key: string,
  nonce: string,
  options?: CallOptions,
): Promise<number | undefined> {
  const mark = (await store.range({ key }, options)).kvs[0]
  return mark !== undefined && decodeMark(mark).nonce === nonce ? mark.modRevision : undefined
}

/** Two clones of one process may draw the same random numbers, but their clocks differ. */
export function nonceOf(world: World): string {
  return `${randomId(world)}-${world.clock.monotonicMs().toString(36)}`
}
