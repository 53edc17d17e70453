import { listenForAbort } from '../../core/base/listen-for-abort.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import { AlthingError, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { KeyValue, Store } from '../../core/contracts/store.ts'
import { abortedError, pause, untilAborted } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { createDeferred } from '../../core/base/deferred.ts'
import { releaseQuietly } from '../../core/leases/release-quietly.ts'
import {
  type ElectionEntry,
  type ElectionKeys,
  type ElectionView,
  encodeElectionEntry,
  isTurnOf,
  takeSeat,
} from './election-view.ts'
import type { ElectionViews } from './election-views.ts'
import { ExclusiveHold } from '../../core/block/exclusive-hold.ts'
import type { KeptLease } from '../../core/leases/kept-lease.ts'
import type { LeaseKeeper } from '../../core/leases/lease-keeper.ts'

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
 * One candidate's campaign. It sees the whole election, and takes the seat when it is free and its turn. When its
 * own lease is lost while it waits (the store was out of reach for longer than the ttl) it stands again, at the end of the line.
 */
export class Campaign {
  readonly #store: Store
  readonly #world: World
  readonly #keeper: LeaseKeeper
  readonly #views: ElectionViews
  readonly #request: CampaignRequest
  #hasStood = false

  constructor(
    dependencies: {
      readonly store: Store
      readonly world: World
      readonly keeper: LeaseKeeper
      readonly views: ElectionViews
    },
    request: CampaignRequest,
  ) {
    this.#store = dependencies.store
    this.#world = dependencies.world
    this.#keeper = dependencies.keeper
    this.#views = dependencies.views
    this.#request = request
  }

  /** Resolves with the leadership. Rejects when the signal fires, with `conflict`, or with what trying again cannot mend. */
  async run(): Promise<ExclusiveHold> {
    const { signal } = this.#request
    for (;;) {
      if (signal.aborted) throw abortedError(signal)
      try {
        const hold = await this.#standOnce()
        if (hold !== undefined) return hold
      } catch (error) {
        if (signal.aborted) throw abortedError(signal)
        if (!this.#isPassing(error)) throw error
        reportFailure(this.#world, 'could not campaign in an election to become its leader; retrying', error)
      }
      await pause(this.#world, retryMs, signal)
    }
  }

  /** Undefined when the candidacy was lost. */
  async #standOnce(): Promise<ExclusiveHold | undefined> {
    const { signal, ttlMs } = this.#request
    const lease = await this.#keeper.keep(ttlMs, { signal })
    let hold: ExclusiveHold | undefined
    try {
      const own = await untilAborted(this.#enter(lease), signal)
      hold = await this.#waitForTurn(lease, own)
      return hold
    } finally {
      if (hold === undefined) await releaseQuietly(this.#world, lease)
    }
  }

  async #enter(lease: KeptLease): Promise<KeyValue> {
    const { keys, candidate } = this.#request
    const key = keys.candidate(candidate)
    const value = encodeElectionEntry(this.#entry())
    const reply = await this.#store.txn({
      compare: [{ target: 'createRevision', key, op: '=', value: 0 }],
      then: [{ op: 'put', key, value, lease: lease.id }],
    })
    if (!reply.succeeded) throw alreadyStanding(this.#request)
    this.#hasStood = true
    const revision = reply.revision
    return { key, value, createRevision: revision, modRevision: revision, version: 1, lease: lease.id }
  }

  async #waitForTurn(lease: KeptLease, own: KeyValue): Promise<ExclusiveHold | undefined> {
    const { keys, signal } = this.#request
    const following = new AbortController()
    const outcome = createDeferred<ExclusiveHold | undefined>()
    const onAbort = (): void => outcome.reject(abortedError(signal))
    const onLost = (): void => outcome.resolve(undefined)
    const unlisten = listenForAbort(signal, onAbort)
    lease.lost.addEventListener('abort', onLost, { once: true })
    if (signal.aborted) onAbort()
    if (!lease.isValid) onLost()
    const follower = this.#views.follow(keys, following.signal, (view, revision) => {
      // The view may be older than the own entry.
      if (revision < own.createRevision) return
      const isStanding =
        view.leader?.lease === own.lease || view.candidates.some(({ lease }) => lease === own.lease)
      // An operator has deleted the key: without a new one, the turn would never come.
      if (!isStanding) return onLost()
      if (!isTurnOf(view, own)) return
      void this.#takeSeat(view, lease, own).then((hold) => {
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

  async #takeSeat(
    view: ElectionView,
    lease: KeptLease,
    own: KeyValue,
  ): Promise<ExclusiveHold | 'wait' | undefined> {
    const { keys, election } = this.#request
    const reply = await this.#store.txn(takeSeat(keys, view, own, this.#entry()))
    // Refused: the view was behind. The watch brings what has happened since.
    if (!reply.succeeded) return 'wait'
    // The seat may have been given to a lease that has run out by the own clock meanwhile.
    if (!lease.isValid) return undefined
    return new ExclusiveHold({
      store: this.#store,
      world: this.#world,
      keeper: this.#keeper,
      fence: { key: keys.leader, token: reply.revision },
      lease,
      what: `the leadership of "${election}"`,
    })
  }

  #entry(): ElectionEntry {
    const { candidate, value } = this.#request
    return { candidate, value, atMs: this.#world.clock.wallMs() }
  }

  #isPassing(error: unknown): boolean {
    if (!isAlthingError(error)) return false
    // The own former entry lives on until its lease has run out.
    if (error.code === 'conflict') return this.#hasStood
    return error.retryable || error.code === 'lease-not-found' || error.code === 'lost'
  }
}

function alreadyStanding(request: CampaignRequest): AlthingError {
  return refusal(
    'conflict',
    `"${request.candidate}" is already a candidate in election "${request.election}"`,
    {
      election: request.election,
      candidate: request.candidate,
    },
  )
}
