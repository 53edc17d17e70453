// The store entries of a shared circuit breaker. Each instance reports whether its calls to a dependency fail, and
// once a quorum fails, a shared decision opens the breaker on all instances.
import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { keySegment } from '../../../core/block/names.ts'

const breakersPrefix = '/althing/resilience/breakers/'

/** The store keys of one dependency's shared breaker. */
export class BreakerKeys {
  readonly prefix: string
  readonly decision: string
  /** The instance that holds this key makes the trial calls for all instances. */
  readonly trial: string
  readonly callers: string

  constructor(policy: string) {
    this.prefix = `${breakersPrefix}${keySegment('name', policy)}/`
    this.decision = `${this.prefix}decision`
    this.trial = `${this.prefix}trial`
    this.callers = `${this.prefix}callers/`
  }
}

/** The entry of an instance that calls the dependency. */
export interface Caller {
  readonly program: string
  readonly isFailing: boolean
  /** Grows with each failure, so that a new failure changes the entry. */
  readonly failures: number
}

/** The breaker's state for all instances. */
export interface Decision {
  readonly state: 'open' | 'closed'
  /** The consecutive openings, with only short closed periods between them. */
  readonly openings: number
  /** The programs that saw failure. */
  readonly by: readonly string[]
  /** The writer's wall-clock time. It is only displayed, and never used in calculations. */
  readonly atMs: number
}

export interface Versioned<T> {
  readonly key: string
  readonly modRevision: number
  readonly value: T
}

/** Whether the entry at {@link BreakerKeys.decision} holds all breakers open. */
export function isOpenIn(kv: KeyValue | undefined): boolean {
  return kv !== undefined && objectFromBytes<Decision>(kv.value)?.state === 'open'
}

const undecided: Decision = { state: 'closed', openings: 0, by: [], atMs: 0 }

/** One instance alone is never enough: the fault may be its own. */
export const minQuorum = 2

/** One instance's view of a shared breaker's entries. A malformed entry counts as empty. */
export class BreakerView {
  readonly #keys: BreakerKeys
  readonly #callers = new Map<string, Versioned<Caller>>()
  #decision: Versioned<Decision>
  #isTried = false
  /** The revision of the last decision, even if its entry is gone. Older failure reports no longer count. */
  #decidedRevision = 0

  constructor(keys: BreakerKeys) {
    this.#keys = keys
    this.#decision = { key: keys.decision, modRevision: 0, value: undecided }
  }

  get decision(): Versioned<Decision> {
    return this.#decision
  }

  /** Whether an instance is making trial calls. */
  get isTried(): boolean {
    return this.#isTried
  }

  get callers(): number {
    return this.#callers.size
  }

  /** The callers that have reported a failure since the last decision. */
  get failing(): readonly Versioned<Caller>[] {
    return [...this.#callers.values()].filter(
      ({ value, modRevision }) => value.isFailing && modRevision > this.#decidedRevision,
    )
  }

  /** Updates the view from the store's entries. `changed` lists the keys that may differ. Default: all. */
  update(kvs: ReadonlyMap<string, KeyValue>, changed?: readonly string[]): void {
    if (changed === undefined) this.#callers.clear()
    for (const key of changed ?? new Set([...kvs.keys(), this.#keys.decision, this.#keys.trial]))
      this.#applyEntry(key, kvs.get(key))
  }

  /** Returns the failing callers if they make up `share` of all callers, and the breaker is not yet open. */
  agreement(share: number): readonly Versioned<Caller>[] | undefined {
    if (this.#decision.value.state === 'open') return undefined
    const { failing } = this
    // The small margin keeps floating-point rounding from adding one to a whole number.
    const quorum = Math.max(minQuorum, Math.ceil(share * this.#callers.size - 1e-9))
    return failing.length >= quorum ? failing : undefined
  }

  #applyEntry(key: string, kv: KeyValue | undefined): void {
    const { decision, trial, callers } = this.#keys
    const modRevision = kv?.modRevision ?? 0
    if (key === trial) this.#isTried = kv !== undefined
    else if (key === decision) {
      const { state, openings = 0, by = [], atMs = 0 } = (kv && objectFromBytes<Decision>(kv.value)) ?? {}
      const isOpen = state === 'open'
      const value = { state: isOpen ? 'open' : 'closed', openings, by, atMs } as const
      this.#decision = { key, modRevision, value }
      this.#decidedRevision = Math.max(this.#decidedRevision, modRevision)
    } else if (kv === undefined) this.#callers.delete(key)
    else if (key.startsWith(callers)) {
      const { program = '', isFailing = false, failures = 0 } = objectFromBytes<Caller>(kv.value) ?? {}
      this.#callers.set(key, { key, modRevision, value: { program, isFailing, failures } })
    }
  }
}
