import { deleteKey, isAsRead, putJson } from '../../../core/block/key-operations.ts'
import type { LeaseParts } from '../../../core/block/store-parts.ts'
import { forUpkeep } from '../../../core/contracts/beat.ts'
import { withAnySignal } from '../../../core/base/any-signal.ts'
import { detached } from '../../../core/base/async-context.ts'
import { doubledMs } from '../../../core/base/backoff.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { EntryLeases } from '../../../core/leases/entry-leases.ts'
import type { KeptLease } from '../../../core/leases/kept-lease.ts'
import { onOwnLease } from '../../../core/leases/own-lease.ts'
import { followRange, type RangeState } from '../../../core/block/range-follower.ts'
import type { BreakerListener, CircuitBreaker } from '../circuit-breaker.ts'
import { BreakerKeys, BreakerView, type Caller, type Decision, type Versioned } from './breaker-agreement.ts'

export interface SharedBreakerParts extends LeaseParts {
  readonly leases: EntryLeases
  /** This instance's id. */
  readonly id: string
  readonly program: string
  /** Called when local results or the shared decision change the breaker's state. */
  readonly changed: (change: BreakerChange) => void
}

export interface BreakerChange {
  readonly state: 'open' | 'closed'
  /** Whether this instance's own calls or the cluster's shared decision caused the change. */
  readonly by: 'instance' | 'cluster'
  /** True if only this instance fails to reach the dependency. */
  readonly isAlone: boolean
  /** The processes that reported failures. */
  readonly programs?: readonly string[]
}

/** A decision that is not yet written. `seen` is the one it replaces, and `witnesses` are the failing callers. */
interface PendingDecision {
  readonly next: Decision
  readonly seen: Versioned<Decision>
  readonly witnesses: readonly Versioned<Caller>[]
}

/** The most failure reports that a decision's transaction compares, since transactions are limited in size. */
const maxWitnesses = 16
const leaseTtl = '10s'
const checkEveryMs = 1_000
const retryMs = 500
/** The least time that a decision stays in the store. It expires unless it is written again. */
const minDecisionMs = 20_000
/** After the dependency recovers, the admitted calls grow from a tenth to all within this time. */
const readmitMs = 2_000

/**
 * Coordinates this instance's circuit breaker with those of other instances. Each instance publishes that it calls
 * the dependency, and whether its breaker sees failures. Once a quorum does, one of them writes the decision, and all
 * hold their breakers open. Later, one instance at a time makes a trial call for all.
 */
export class SharedBreaker implements BreakerListener {
  readonly #parts: SharedBreakerParts
  readonly #breaker: CircuitBreaker
  readonly #keys: BreakerKeys
  readonly #closing = new AbortController()
  readonly #running: Promise<unknown>
  readonly #view: BreakerView
  #decidedMs: number
  #lease: KeptLease | undefined
  /** Aborted to wake the publishing loop when this instance's entry must change. */
  #wake = new AbortController()
  #isFailing = false
  /** Whether a call has ever succeeded. If not, the instance may be misconfigured, and its failures do not count. */
  #hasReached = false
  /** Whether this instance's entry reports a failure. A decision outdates the report, so it need not be cleared. */
  #reportsFailure = false
  #isAlone = false
  #failures = 0
  #isTrying = false
  #pending: PendingDecision | undefined

  constructor(
    parts: SharedBreakerParts,
    policy: string,
    breaker: CircuitBreaker,
    before: Promise<void> = Promise.resolve(),
  ) {
    this.#parts = parts
    this.#breaker = breaker
    this.#keys = new BreakerKeys(policy)
    this.#view = new BreakerView(this.#keys)
    this.#decidedMs = this.#nowMs
    breaker.listener = this
    // Wait for the previous breaker to close, so that one instance never has two writers of its entry.
    this.#running = detached(() => before.then(() => Promise.all([this.#follow(), this.#publish()])))
  }

  /** Removes this instance's entry. Idempotent. */
  async close(): Promise<void> {
    this.#closing.abort()
    await this.#running
  }

  /** The local breaker has opened: a trial has failed, or this instance's calls fail. Reports that to the others. */
  opened(): void {
    const { decision } = this.#view
    // The shared breaker is open already, so a trial call has failed. Renew the decision, with a longer pause.
    if (decision.value.state === 'open') {
      this.#isTrying = false
      void this.#decide({ ...decision.value, openings: decision.value.openings + 1 })
      return
    }
    const others = this.#view.callers - this.#view.failing.length
    const isAgreed = this.#view.agreement(this.#breaker.bounds.quorum) !== undefined
    // The fault is this instance's alone if it opens a second time while others still succeed and no quorum forms.
    this.#isAlone = this.#isFailing && others > 0 && !isAgreed
    this.#isFailing = true
    this.#failures += 1
    this.#hasReached ||= this.#breaker.hasSucceeded(this.#nowMs)
    this.#reportsFailure = this.#hasReached
    this.#changed({ state: 'open', by: 'instance' })
    this.#wake.abort()
  }

  /** The local breaker has closed after a successful trial. */
  closed(): void {
    const { decision } = this.#view
    this.#isTrying = false
    this.#hasReached = true
    this.#clearFailure()
    // This instance's trial has succeeded, which closes the breaker for all.
    if (decision.value.state === 'open') {
      this.#breaker.readmit(this.#nowMs, readmitMs)
      void this.#decide({ ...decision.value, state: 'closed' })
      return
    }
    this.#reportsFailure = false
    this.#changed({ state: 'closed', by: 'instance' })
    this.#wake.abort()
  }

  trialWanted(): void {
    if (this.#isTrying || this.#view.isTried) return
    this.#isTrying = true
    void detached(() => this.#runTrial())
  }

  get #nowMs(): number {
    return this.#parts.world.clock.monotonicMs()
  }

  #clearFailure(): void {
    this.#isFailing = false
    this.#isAlone = false
  }

  #changed(change: Pick<BreakerChange, 'state' | 'by' | 'programs'>): void {
    this.#parts.changed({ ...change, isAlone: this.#isAlone })
  }

  async #follow(): Promise<void> {
    const { store, world } = this.#parts
    const range = prefixRange(this.#keys.prefix)
    const onState = ({ kvs, changed }: RangeState): void => {
      const before = this.#view.decision
      this.#view.update(kvs, changed)
      if (before.modRevision !== this.#view.decision.modRevision) this.#applyDecision(before.value)
      this.#openIfAgreed()
    }
    const { signal } = this.#closing
    await followRange({ store, world, range, signal, onState, survivesDenial: true }).catch(
      (error: unknown) => {
        const message = 'a shared circuit breaker stopped following the store; it now uses only local results'
        if (!isAlthingError(error, 'closed')) world.logger.log('error', message, { error: String(error) })
      },
    )
  }

  /** Applies a new shared decision to the local breaker. */
  #applyDecision(before: Decision): void {
    const { state, openings, by } = this.#view.decision.value
    const { openForMs: minMs, openForMsMax: maxMs } = this.#breaker.bounds
    this.#decidedMs = this.#nowMs
    this.#isTrying = false
    this.#clearFailure()
    if (state === 'open') {
      const pauseMs = doubledMs({ minMs, maxMs }, openings)
      this.#breaker.hold(this.#nowMs + pauseMs * (0.8 + 0.4 * this.#parts.world.random.float()))
    } else {
      if (before.state === 'open') this.#breaker.readmit(this.#nowMs, readmitMs)
      this.#reportsFailure = false
      this.#wake.abort()
    }
    if (state !== before.state) this.#changed({ state, by: 'cluster', programs: by })
  }

  /** If this instance is failing and a quorum agrees, writes the decision to open. */
  #openIfAgreed(): void {
    const agreed = this.#isFailing ? this.#view.agreement(this.#breaker.bounds.quorum) : undefined
    if (agreed === undefined) return
    const { openings } = this.#view.decision.value
    // If the dependency recovered only recently, the next pause is longer than the last.
    const isRelapse =
      this.#view.decision.modRevision > 0 &&
      this.#nowMs - this.#decidedMs < 2 * this.#breaker.bounds.openForMsMax
    const by = [...new Set(agreed.map(({ value }) => value.program))].slice(0, 10)
    const next = { state: 'open', openings: isRelapse ? openings + 1 : 0, by } as const
    void this.#decide({ ...next, atMs: 0 }, agreed)
  }

  /** Writes a decision, unless another was made meanwhile or a witness's report has changed. */
  async #decide(next: Decision, witnesses: readonly Versioned<Caller>[] = []): Promise<void> {
    const isWriting = this.#pending !== undefined
    this.#pending = { next, seen: this.#view.decision, witnesses }
    if (isWriting) return
    const { world } = this.#parts
    const { signal } = this.#closing
    while (this.#pending !== undefined && !signal.aborted) {
      const pending: PendingDecision = this.#pending
      const isDone =
        pending.seen.modRevision !== this.#view.decision.modRevision ||
        (await detached(() => this.#write(pending, signal)))
      if (!isDone) await pause(world, retryMs, signal)
      else if (this.#pending === pending) this.#pending = undefined
    }
  }

  /** Returns false if the write should be retried. */
  async #write({ next, seen, witnesses }: PendingDecision, signal: AbortSignal): Promise<boolean> {
    const { store, world, leases } = this.#parts
    const compare = [seen, ...witnesses.slice(0, maxWitnesses)].map((kv) => isAsRead(kv.key, kv))
    try {
      const lease = await leases.leaseFor(Math.max(minDecisionMs, 4 * this.#breaker.bounds.openForMsMax), 1)
      const put = putJson(this.#keys.decision, { ...next, atMs: world.clock.wallMs() }, lease)
      await store.txn({ compare, then: [put, deleteKey(this.#keys.trial)] }, { signal })
      return true
    } catch (error) {
      if (isAlthingError(error, 'lease-not-found')) leases.forget()
      return isAlthingError(error, 'closed')
    }
  }

  /** Claims the trial for all instances, and runs it. If the store is unreachable, each instance runs its own. */
  async #runTrial(): Promise<void> {
    const { store, world } = this.#parts
    const { signal } = this.#closing
    const { decision } = this.#view
    const { trial } = this.#keys
    try {
      const lease = this.#lease?.id
      if (lease !== undefined) {
        const free = { target: 'createRevision', key: trial, op: '=', value: 0 } as const
        const same = isAsRead(decision.key, decision)
        const then = [putJson(trial, this.#parts.program, lease)]
        const { succeeded } = await store.txn({ compare: [free, same], then }, { signal, timeoutMs: 1_000 })
        if (!succeeded) {
          this.#isTrying = false
          return
        }
      }
    } catch {
      if (signal.aborted) return
    }
    if (!this.#isTrying || this.#view.decision.modRevision !== decision.modRevision) return
    this.#breaker.beginTrials(this.#nowMs)
    await pause(world, this.#breaker.bounds.openForMs, signal)
    if (!this.#isTrying || this.#view.decision.modRevision !== decision.modRevision) return
    // No trial call was made, or none finished in time. Let another instance try.
    this.#isTrying = false
    this.#breaker.suspendTrials(this.#nowMs + this.#breaker.bounds.openForMs)
    await store.txn({ then: [{ op: 'delete', key: trial }] }, { signal }).catch(() => {})
  }

  /** Keeps this instance's entry up to date, on a lease of its own. */
  async #publish(): Promise<void> {
    const { store, world, keeper, id, program } = this.#parts
    const key = this.#keys.callers + id
    const leaseOptions = { world, keeper, ttl: leaseTtl, retryMs, what: 'the health of a dependency' }
    await onOwnLease(leaseOptions, this.#closing.signal, async (lease, ended) => {
      this.#lease = lease
      let written: string | undefined
      while (!ended.aborted) {
        this.#wake = new AbortController()
        const caller: Caller = { program, isFailing: this.#reportsFailure, failures: this.#failures }
        const entry = this.#isCalling(written !== undefined) ? JSON.stringify(caller) : undefined
        if (entry !== written) {
          const operation = entry === undefined ? deleteKey(key) : putJson(key, caller, lease.id)
          await store.txn({ then: [operation] }, { signal: ended })
          written = entry
        }
        await withAnySignal([ended, this.#wake.signal], (either) =>
          pause(forUpkeep(world), checkEveryMs, either),
        )
      }
    }).finally(() => {
      this.#lease = undefined
    })
  }

  /** Whether this instance counts as a caller. While the breaker is open, it keeps its earlier status. */
  #isCalling(wasCalling: boolean): boolean {
    this.#hasReached ||= this.#breaker.hasSucceeded(this.#nowMs)
    if (this.#isFailing) return this.#hasReached
    return this.#breaker.isClosed ? this.#breaker.calls(this.#nowMs) > 0 : wasCalling
  }
}
