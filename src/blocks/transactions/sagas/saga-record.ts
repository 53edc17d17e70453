import { parseExactJson } from '../../../core/base/exact-json.ts'
import type { KeyValue, Operation } from '../../../core/contracts/store.ts'
import { Expiry } from '../../../core/block/expiry.ts'
import { recordIn } from '../../../core/block/key-operations.ts'
import { keySegment } from '../../../core/block/names.ts'

export const transactionsPrefix = '/althing/transactions/'

/** Prefixes. All but `locks` are followed by a saga's path. */
export const keys = {
  open: `${transactionsPrefix}open/`,
  ended: `${transactionsPrefix}ended/`,
  signals: `${transactionsPrefix}signals/`,
  cancels: `${transactionsPrefix}cancels/`,
  /** The value is the path of the saga that holds it. */
  locks: `${transactionsPrefix}locks/`,
} as const

export const endedSagas = new Expiry(keys.ended, `${transactionsPrefix}expiry/`)

/** `NAME/ID`. Throws `invalid-argument`. */
export function pathOf(name: string, id: string): string {
  return `${keySegment('name', name)}/${keySegment('id', id)}`
}

export function queueOf(name: string, step?: string): string {
  return step === undefined ? `transactions/${name}` : `transactions/${name}/${step}`
}

/** The attempts at a step, or at its compensation. */
export interface Effort {
  state: 'open' | 'done' | 'failed'
  attempts: number
  failures: number
  /** Attempts in a row whose end was never stored. */
  unended?: number
  error?: string
  /** Wall time of the next attempt, or of the end of a sleep or wait. */
  dueMs?: number
}

export interface StepRecord extends Effort {
  readonly name: string
  readonly atMs: number
  readonly kind: 'step' | 'sleep' | 'wait'
  /** JSON text, so that the saga's code cannot change it afterwards. */
  result?: string
  /** Absent where there is nothing to undo. */
  undo?: Effort
  /** Of the service that ran it, in a choreography. */
  readonly queue?: string
}

export const sagaKinds = ['saga', 'choreography', '2pc', '3pc', 'tcc'] as const
export const sagaStates = ['running', 'compensating', 'completed', 'aborted'] as const

/** All that is known of one saga or transaction. */
export interface SagaRecord {
  readonly kind: (typeof sagaKinds)[number]
  /** Tells it from an earlier one with the same id. Idempotency keys start with it. */
  nonce: string
  /** The nonce of the steps, once the compensations have their own. */
  stepNonce?: string
  /** JSON text, as is `result`. */
  readonly input: string
  readonly atMs: number
  readonly deadlineMs?: number
  readonly keepMs: number
  /** In the order of their starts. */
  readonly steps: StepRecord[]
  state: (typeof sagaStates)[number]
  /** Past the point of no return. */
  isFinal?: boolean
  /** Why it is being undone. */
  error?: string
  /** Why it waits for an operator. */
  parked?: string
  /** Its function hit a programming error in the last `passes` passes. A timer tries again, so it needs no operator. */
  bug?: { readonly text: string; readonly passes: number }
  result?: string
  /** The keys of the locks that it has asked for. */
  locks?: readonly string[]
  /** The jobs of this queue drive it. */
  queue: string
  /** The delayed job that will wake it. */
  timer?: string
}

/** The writes that add a job which drives this saga on. */
export type Wake = (
  queue: string,
  path: string,
  delayMs?: number,
) => Promise<{ readonly id: string; readonly then: readonly Operation[] }>

/** The signals that a saga was sent: their values as JSON text, by name. */
export function signalsIn(kv: KeyValue | undefined): Map<string, string> {
  return new Map(kv && recordIn<[string, string][]>(kv))
}

export function valueIn(text: string | undefined): unknown {
  return text === undefined || text === '' ? undefined : parseExactJson(text)
}

export function mayBeCancelled({ state, isFinal }: SagaRecord): boolean {
  return state === 'running' && isFinal !== true
}
