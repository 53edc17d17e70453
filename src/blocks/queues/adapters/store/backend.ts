// The contracts between the queue model (`../../model`) and the store that holds its keys. The model is pure: one
// evaluation reads a view of the keys, and returns the transaction to commit.
import { textFromBytes } from '../../../../core/base/bytes.ts'
import type { CallOptions, Compare, KeyValue, Operation, Store } from '../../../../core/contracts/store.ts'
import type { World } from '../../../../core/contracts/world.ts'
import type { OrderedMap } from '../../model/draft.ts'

export type JobWorld = Pick<World, 'clock' | 'timers' | 'random'> & Partial<Pick<World, 'logger'>>

export type KeyStore = Pick<Store, 'capabilities' | 'range' | 'txn'>

/** The store's keys at one revision. */
export interface KeyView {
  get(key: string): KeyValue | undefined
  scan(from: string, end: string | null, limit: number, isDescending?: boolean): readonly KeyValue[]
}

/** The transaction that an evaluation of the model asks for. */
export interface Effects {
  readonly compare: readonly Compare[]
  readonly then: readonly Operation[]
  // True if a caller's own writes may name a key of the model, so the backend must check that none is written twice.
  readonly mayOverlap?: boolean
  /** The prefix of a queue with writes that did not fit: see `deferred-writes.ts`. */
  readonly defersIn?: string
}

export interface CommitLimits {
  readonly txnOperationsMax: number
  readonly txnBytesMax: number
}

/** Gives the model access to its keys. It may call `evaluate` many times, and only the last result counts. */
export interface Backend {
  readonly limits: CommitLimits
  /** Evaluates and commits, until the conditions hold. Effects without writes make a linearizable read. */
  commit<Result extends Effects>(
    evaluate: (view: KeyView) => Result,
    options: CallOptions,
  ): Promise<{ readonly result: Result; readonly revision: number }>
}

export function textOf({ value }: KeyValue): string {
  return textFromBytes(value)
}

export function mapOf(view: KeyView): OrderedMap {
  return {
    get(key) {
      const kv = view.get(key)
      return kv && textOf(kv)
    },
    scan: (...range) => view.scan(...range).map((kv) => [kv.key, textOf(kv)]),
  }
}
