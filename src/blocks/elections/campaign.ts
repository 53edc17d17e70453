import { jsonBytes } from '../../core/base/json-bytes.ts'
import { listenForAbort } from '../../core/base/listen-for-abort.ts'
import type { LeaseParts } from '../../core/block/store-parts.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import { AlthingError, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { abortedError, pause, untilAborted } from '../../core/contracts/waiting.ts'
import { releaseQuietly } from '../../core/leases/release-quietly.ts'
import {
  type ElectionEntry,
  type ElectionKeys,
  type ElectionView,
  isTurnOf,
  becomeLeaderTxn,
} from './election-view.ts'
import type { ElectionViews } from './election-views.ts'
import { ExclusiveHold } from '../../core/block/exclusive-hold.ts'
import type { KeptLease } from '../../core/leases/kept-lease.ts'

export interface CampaignRequest {
  readonly election: string
  readonly keys: ElectionKeys
  readonly candidate: string
  readonly value: string
  readonly ttlMs: number
  readonly signal: AbortSignal
}

const retryMs = 500

/**
 * One candidate's campaign. It joins the wait queue, watches the election, and becomes leader when it is first and
 * nobody leads. If an outage ends its lease while it waits, it joins again at the back.
 */
export class Campaign {
  readonly #parts: LeaseParts
  readonly #views: ElectionViews
  readonly #request: CampaignRequest
  #hasJoined = false

  constructor(parts: LeaseParts, views: ElectionViews, request: CampaignRequest) {
    this.#parts = parts
    this.#views = views
    this.#request = request
  }

  /** Resolves with the leadership. Rejects with `aborted`, `conflict`, or any error that a retry cannot fix. */
  async run(): Promise<ExclusiveHold> {
    const { world } = this.#parts
    const { signal } = this.#request
    for (;;) {
      if (signal.aborted) throw abortedError(signal)
      try {
        const hold = await this.#campaignOnce()
        if (hold !== undefined) return hold
      } catch (error) {
        if (signal.aborted) throw abortedError(signal)
        if (!this.#isTransient(error)) throw error
        reportFailure(world, 'could not campaign in an election to become its leader; retrying', error)
      }
      await pause(world, retryMs, signal)
    }
  }

  /** Joins the wait queue once. Returns `undefined` if the candidacy was lost. */
  async #campaignOnce(): Promise<ExclusiveHold | undefined> {
    const { signal, ttlMs } = this.#request
    const lease = await this.#parts.keeper.keep(ttlMs, { signal })
    let hold: ExclusiveHold | undefined
    try {
      const ownKv = await untilAborted(this.#enter(lease), signal)
      hold = await this.#waitForTurn(lease, ownKv)
      return hold
    } finally {
      if (hold === undefined) await releaseQuietly(this.#parts.world, lease)
    }
  }

  async #enter(lease: KeptLease): Promise<KeyValue> {
    const { keys, candidate } = this.#request
    const key = keys.candidate(candidate)
    const value = jsonBytes(this.#entry())
    const reply = await this.#parts.store.txn({
      compare: [{ target: 'createRevision', key, op: '=', value: 0 }],
      then: [{ op: 'put', key, value, lease: lease.id }],
    })
    if (!reply.succeeded) throw alreadyCandidate(this.#request)
    this.#hasJoined = true
    const revision = reply.revision
    return { key, value, createRevision: revision, modRevision: revision, version: 1, lease: lease.id }
  }

  /** Watches the election until this candidate has become the leader. Returns `undefined` if its key is gone. */
  async #waitForTurn(lease: KeptLease, ownKv: KeyValue): Promise<ExclusiveHold | undefined> {
    const { keys, signal } = this.#request
    const following = new AbortController()
    const outcome = Promise.withResolvers<ExclusiveHold | undefined>()
    const onAbort = (): void => outcome.reject(abortedError(signal))
    const onLost = (): void => outcome.resolve(undefined)
    const unlisten = listenForAbort(signal, onAbort)
    lease.lost.addEventListener('abort', onLost, { once: true })
    if (signal.aborted) onAbort()
    if (!lease.isValid) onLost()
    const follower = this.#views.follow(keys, following.signal, (view, revision) => {
      // The view may be older than this candidate's key.
      if (revision < ownKv.createRevision) return
      const isCandidate =
        view.leader?.lease === ownKv.lease || view.candidates.some(({ lease }) => lease === ownKv.lease)
      // An operator has deleted this candidate's key, so it must join again.
      if (!isCandidate) return onLost()
      if (!isTurnOf(view, ownKv)) return
      void this.#becomeLeader(view, lease, ownKv).then((hold) => {
        if (hold !== 'wait') outcome.resolve(hold)
      }, outcome.reject)
    })
    follower.catch(outcome.reject)
    try {
      return await outcome.promise
    } finally {
      following.abort()
      unlisten()
      lease.lost.removeEventListener('abort', onLost)
    }
  }

  async #becomeLeader(
    view: ElectionView,
    lease: KeptLease,
    ownKv: KeyValue,
  ): Promise<ExclusiveHold | 'wait' | undefined> {
    const { keys, election } = this.#request
    const reply = await this.#parts.store.txn(becomeLeaderTxn(keys, view, ownKv, this.#entry()))
    // The view was stale. The watch will deliver what has happened since.
    if (!reply.succeeded) return 'wait'
    // By this process's clock, the lease may have expired during the transaction.
    if (!lease.isValid) return undefined
    const fence = { key: keys.leader, token: reply.revision }
    return new ExclusiveHold({ ...this.#parts, fence, lease, what: `the leadership of "${election}"` })
  }

  #entry(): ElectionEntry {
    const { candidate, value } = this.#request
    return { candidate, value, atMs: this.#parts.world.clock.wallMs() }
  }

  #isTransient(error: unknown): boolean {
    if (!isAlthingError(error)) return false
    // This candidate's earlier key stays until its lease has expired.
    if (error.code === 'conflict') return this.#hasJoined
    return error.retryable || error.code === 'lease-not-found' || error.code === 'lost'
  }
}

function alreadyCandidate(request: CampaignRequest): AlthingError {
  return refusal(
    'conflict',
    `"${request.candidate}" is already a candidate in election "${request.election}"`,
    { election: request.election, candidate: request.candidate },
  )
}
