import { isAsRead } from '../../../core/block/key-operations.ts'
import type { LeaseParts } from '../../../core/block/store-parts.ts'
import { forUpkeep } from '../../../core/contracts/beat.ts'
import { withAnySignal } from '../../../core/base/any-signal.ts'
import { detached } from '../../../core/base/async-context.ts'
import { doubledMs } from '../../../core/base/backoff.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { jsonBytes } from '../../../core/base/json-bytes.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { Operation } from '../../../core/contracts/store.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { EntryLeases } from '../../../core/leases/entry-leases.ts'
import type { KeptLease } from '../../../core/leases/kept-lease.ts'
import { onOwnLease } from '../../../core/leases/own-lease.ts'
import { followRange, type RangeState } from '../../../core/block/range-follower.ts'
import type { BreakerListener, CircuitBreaker } from '../circuit-breaker.ts'
import { BreakerKeys, BreakerTalk, type Caller, type Decision, type Told } from './breaker-agreement.ts'

export interface SharedBreakerParts extends LeaseParts {
  readonly leases: EntryLeases
  /** Of this instance. */
  readonly id: string
  readonly program: string
  /** What calls or other instances have made of the breaker. */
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

/** A decision that is not yet written. */
interface PendingDecision {
  readonly next: Decision
  readonly seen: Told<Decision>
  readonly witnesses: readonly Told<Caller>[]
}

/** Transactions are bounded. */
const maxWitnesses = 16
const leaseTtl = '10s'
const lookEveryMs = 1_000
const retryMs = 500
/** A decision that nobody renews leaves the store. */
const minDecisionMs = 20_000
/** After the dependency has come back, calls grow from a tenth to all within this time. */
const readmitMs = 2_000

/**
 * Makes the breaker of this instance act with those of the others. Each tells in the store that it calls the dependency, and whether its own breaker sees failure. When enough of them do, one writes
 * the decision, and all hold their breakers open. Later one at a time tries a call for all.
 */
export class SharedBreaker implements BreakerListener {
  readonly #parts: SharedBreakerParts
  readonly #breaker: CircuitBreaker
  readonly #keys: BreakerKeys
  readonly #closing = new AbortController()
  readonly #running: Promise<unknown>
  readonly #talk: BreakerTalk
  #decidedMs: number
  #lease: KeptLease | undefined
  /** Fires when there is something to tell. */
  #bell = new AbortController()
  #isFailing = false
  /** One that has never got through, since it was set up wrongly perhaps, is no witness against the dependency. */
  #hasReached = false
  /** A decision makes it out of date, and nobody takes it back. */
  #isFailureTold = false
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
    this.#talk = new BreakerTalk(this.#keys)
    this.#decidedMs = this.#nowMs
    breaker.listener = this
    // The same instance must not speak with two voices.
    this.#running = detached(() => before.then(() => Promise.all([this.#follow(), this.#tell()])))
  }

  /** Takes back what was told. Idempotent. */
  async close(): Promise<void> {
    this.#closing.abort()
    await this.#running
  }

  opened(): void {
    const { decision } = this.#talk
    if (decision.value.state === 'open') {
      this.#isTrying = false
      void this.#decide({ ...decision.value, openings: decision.value.openings + 1 })
      return
    }
    const others = this.#talk.callers - this.#talk.failing.length
    const isAgreed = this.#talk.agreement(this.#breaker.bounds.quorum) !== undefined
    // Others had the time of a pause and a trial to notice too. The decision may be under way.
    this.#isAlone = this.#isFailing && others > 0 && !isAgreed
    this.#isFailing = true
    this.#failures += 1
    this.#hasReached ||= this.#breaker.hasSucceeded(this.#nowMs)
    this.#isFailureTold = this.#hasReached
    this.#changed({ state: 'open', by: 'instance' })
    this.#bell.abort()
  }

  closed(): void {
    const { decision } = this.#talk
    this.#isTrying = false
    this.#hasReached = true
    this.#wellAgain()
    if (decision.value.state === 'open') {
      this.#breaker.readmit(this.#nowMs, readmitMs)
      void this.#decide({ ...decision.value, state: 'closed' })
      return
    }
    this.#isFailureTold = false
    this.#changed({ state: 'closed', by: 'instance' })
    this.#bell.abort()
  }

  trialWanted(): void {
    if (this.#isTrying || this.#talk.isTried) return
    this.#isTrying = true
    void detached(() => this.#try())
  }

  get #nowMs(): number {
    return this.#parts.world.clock.monotonicMs()
  }

  #wellAgain(): void {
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
      const before = this.#talk.decision
      this.#talk.hear(kvs, changed)
      if (before.modRevision !== this.#talk.decision.modRevision) this.#obey(before.value)
      this.#weigh()
    }
    await followRange({
      store,
      world,
      range,
      signal: this.#closing.signal,
      onState,
      survivesDenial: true,
    }).catch((error: unknown) => {
      if (!isAlthingError(error, 'closed'))
        world.logger.log(
          'error',
          'a shared circuit breaker stopped following the store; it now uses only local results',
          { error: String(error) },
        )
    })
  }

  #obey(before: Decision): void {
    const { state, openings, by } = this.#talk.decision.value
    const { openForMs: minMs, openForMsMax: maxMs } = this.#breaker.bounds
    this.#decidedMs = this.#nowMs
    this.#isTrying = false
    this.#wellAgain()
    if (state === 'open') {
      const pauseMs = doubledMs({ minMs, maxMs }, openings)
      this.#breaker.hold(this.#nowMs + pauseMs * (0.8 + 0.4 * this.#parts.world.random.float()))
    } else {
      if (before.state === 'open') this.#breaker.readmit(this.#nowMs, readmitMs)
      this.#isFailureTold = false
      this.#bell.abort()
    }
    if (state !== before.state) this.#changed({ state, by: 'cluster', programs: by })
  }

  /** Those who see failure write what follows from it. */
  #weigh(): void {
    const agreed = this.#isFailing ? this.#talk.agreement(this.#breaker.bounds.quorum) : undefined
    if (agreed === undefined) return
    const { openings } = this.#talk.decision.value
    // It has come back not long ago: the next pause is longer than the last.
    const isRelapse =
      this.#talk.decision.modRevision > 0 &&
      this.#nowMs - this.#decidedMs < 2 * this.#breaker.bounds.openForMsMax
    const by = [...new Set(agreed.map(({ value }) => value.program))].slice(0, 10)
    const next = { state: 'open', openings: isRelapse ? openings + 1 : 0, by } as const
    void this.#decide({ ...next, atMs: 0 }, agreed)
  }

  /** Writes it unless something else was decided meanwhile, or one of the witnesses has changed its mind. */
  async #decide(next: Decision, witnesses: readonly Told<Caller>[] = []): Promise<void> {
    const isAtIt = this.#pending !== undefined
    this.#pending = { next, seen: this.#talk.decision, witnesses }
    if (isAtIt) return
    const { world } = this.#parts
    const { signal } = this.#closing
    while (this.#pending !== undefined && !signal.aborted) {
      const pending: PendingDecision = this.#pending
      const isOver =
        pending.seen.modRevision !== this.#talk.decision.modRevision ||
        (await detached(() => this.#write(pending, signal)))
      if (!isOver) await pause(world, retryMs, signal)
      else if (this.#pending === pending) this.#pending = undefined
    }
  }

  /** False when it is to be tried again. */
  async #write({ next, seen, witnesses }: PendingDecision, signal: AbortSignal): Promise<boolean> {
    const { store, world, leases } = this.#parts
    const compare = [seen, ...witnesses.slice(0, maxWitnesses)].map((kv) => isAsRead(kv.key, kv))
    try {
      const lease = await leases.leaseFor(Math.max(minDecisionMs, 4 * this.#breaker.bounds.openForMsMax), 1)
      const value = jsonBytes({ ...next, atMs: world.clock.wallMs() })
      const put = { op: 'put', key: this.#keys.decision, value, lease } as const
      await store.txn({ compare, then: [put, { op: 'delete', key: this.#keys.trial }] }, { signal })
      return true
    } catch (error) {
      if (isAlthingError(error, 'lease-not-found')) leases.forget()
      return isAlthingError(error, 'closed')
    }
  }

  /** Asks to be the one who tries for all. Without the store each tries for itself. */
  async #try(): Promise<void> {
    const { store, world } = this.#parts
    const { signal } = this.#closing
    const { decision } = this.#talk
    const { trial } = this.#keys
    try {
      const lease = this.#lease?.id
      if (lease !== undefined) {
        const free = { target: 'createRevision', key: trial, op: '=', value: 0 } as const
        const same = isAsRead(decision.key, decision)
        const then = [{ op: 'put', key: trial, value: jsonBytes(this.#parts.program), lease }] as const
        const { succeeded } = await store.txn({ compare: [free, same], then }, { signal, timeoutMs: 1_000 })
        if (!succeeded) {
          this.#isTrying = false
          return
        }
      }
    } catch {
      if (signal.aborted) return
    }
    if (!this.#isTrying || this.#talk.decision.modRevision !== decision.modRevision) return
    this.#breaker.beginTrials(this.#nowMs)
    await pause(world, this.#breaker.bounds.openForMs, signal)
    if (!this.#isTrying || this.#talk.decision.modRevision !== decision.modRevision) return
    // No call came, or none came back: another may try.
    this.#isTrying = false
    this.#breaker.suspendTrials(this.#nowMs + this.#breaker.bounds.openForMs)
    await store.txn({ then: [{ op: 'delete', key: trial }] }, { signal }).catch(() => {})
  }

  async #tell(): Promise<void> {
    const { store, world, keeper, id, program } = this.#parts
    const key = this.#keys.callers + id
    const lasting = { world, keeper, ttl: leaseTtl, retryMs, what: 'the health of a dependency' }
    await onOwnLease(lasting, this.#closing.signal, async (lease, ended) => {
      this.#lease = lease
      let written: string | undefined
      while (!ended.aborted) {
        this.#bell = new AbortController()
        const caller: Caller = { program, isFailing: this.#isFailureTold, failures: this.#failures }
        const told = this.#isCalling(written !== undefined) ? JSON.stringify(caller) : undefined
        if (told !== written) {
          const operation: Operation =
            told === undefined
              ? { op: 'delete', key }
              : { op: 'put', key, value: jsonBytes(caller), lease: lease.id }
          await store.txn({ then: [operation] }, { signal: ended })
          written = told
        }
        await withAnySignal([ended, this.#bell.signal], (either) =>
          pause(forUpkeep(world), lookEveryMs, either),
        )
      }
    }).finally(() => {
      this.#lease = undefined
    })
  }

  /** While the breaker is open, those who called before count as callers. */
  #isCalling(wasCalling: boolean): boolean {
    this.#hasReached ||= this.#breaker.hasSucceeded(this.#nowMs)
    if (this.#isFailing) return this.#hasReached
    return this.#breaker.isClosed ? this.#breaker.calls(this.#nowMs) > 0 : wasCalling
  }
}
