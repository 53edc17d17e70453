import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { keySegment } from '../../../core/block/names.ts'

const breakersPrefix = '/althing/resilience/breakers/'

/** Where instances speak about one dependency. */
export class BreakerKeys {
  readonly prefix: string
  readonly decision: string
  /** Who has it tries calls for all. */
  readonly trial: string
  readonly callers: string

  constructor(policy: string) {
    this.prefix = `${breakersPrefix}${keySegment('name', policy)}/`
    this.decision = `${this.prefix}decision`
    this.trial = `${this.prefix}trial`
    this.callers = `${this.prefix}callers/`
  }
}

/** An instance that calls the dependency, and how it fares. */
export interface Caller {
  readonly program: string
  readonly isFailing: boolean
  /** Grows with each failure, so that a new one is told anew. */
  readonly failures: number
}

/** What holds for all. */
export interface Decision {
  readonly state: 'open' | 'closed'
  /** In a row, with short closings between them. */
  readonly openings: number
  /** The programs that saw failure. */
  readonly by: readonly string[]
  /** By the wall clock of the instance that wrote it: shown, never computed with. */
  readonly atMs: number
}

export interface Told<T> {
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

/** All that instances have said about one dependency, and what follows from it. Entries of another form count as empty. */
export class BreakerTalk {
  readonly #keys: BreakerKeys
  readonly #callers = new Map<string, Told<Caller>>()
  #decision: Told<Decision>
  #isTried = false
  /** What was told before this revision was decided upon, also when the decision has left the store. */
  #since = 0

  constructor(keys: BreakerKeys) {
    this.#keys = keys
    this.#decision = { key: keys.decision, modRevision: 0, value: undecided }
  }

  get decision(): Told<Decision> {
    return this.#decision
  }

  /** One of the instances tries a call for all. */
  get isTried(): boolean {
    return this.#isTried
  }

  get callers(): number {
    return this.#callers.size
  }

  /** Those that have seen failure since the last decision. */
  get failing(): readonly Told<Caller>[] {
    return [...this.#callers.values()].filter(
      ({ value, modRevision }) => value.isFailing && modRevision > this.#since,
    )
  }

  /** `changed`: the keys that may differ. Default: any. */
  hear(kvs: ReadonlyMap<string, KeyValue>, changed?: readonly string[]): void {
    if (changed === undefined) this.#callers.clear()
    for (const key of changed ?? new Set([...kvs.keys(), this.#keys.decision, this.#keys.trial]))
      this.#hearOne(key, kvs.get(key))
  }

  /** The callers whose word opens the breaker for all; `undefined` when they are too few, or it is open. `share`: of all callers. */
  agreement(share: number): readonly Told<Caller>[] | undefined {
    if (this.#decision.value.state === 'open') return undefined
    const { failing } = this
    const quorum = Math.max(minQuorum, Math.ceil(share * this.#callers.size - 1e-9))
    return failing.length >= quorum ? failing : undefined
  }

  #hearOne(key: string, kv: KeyValue | undefined): void {
    const { decision, trial, callers } = this.#keys
    const modRevision = kv?.modRevision ?? 0
    if (key === trial) this.#isTried = kv !== undefined
    else if (key === decision) {
      const { state, openings = 0, by = [], atMs = 0 } = (kv && objectFromBytes<Decision>(kv.value)) ?? {}
      const isOpen = state === 'open'
      const value = { state: isOpen ? 'open' : 'closed', openings, by, atMs } as const
      this.#decision = { key, modRevision, value }
      this.#since = Math.max(this.#since, modRevision)
    } else if (kv === undefined) this.#callers.delete(key)
    else if (key.startsWith(callers)) {
      const { program = '', isFailing = false, failures = 0 } = objectFromBytes<Caller>(kv.value) ?? {}
      this.#callers.set(key, { key, modRevision, value: { program, isFailing, failures } })
    }
  }
}
