import type { JsonValue } from '../../../core/base/json-value.ts'
import type { Operation } from '../../history/operation.ts'
import { mixHash } from '../canonical-value.ts'
import { partitionByKey, type SequentialModel } from '../sequential-model.ts'
import { malformedOperation, memberOf, shown, unknownOperation } from './decoding.ts'

export interface LockState {
  readonly isHeld: boolean
  /** The latest fencing token (initially 0), or a lower bound if `isExact` is false. */
  readonly token: number
  /** False if the reply to the last grant was lost, so that `token` is only a lower bound. */
  readonly isExact: boolean
}

export type LockOp =
  /** `token` is the granted token, `'refused'` if the lock was taken, or undefined if the reply was lost. */
  | { readonly type: 'acquire'; readonly token: number | 'refused' | undefined }
  /** A release or an expiry. `ended` says whether `token` held the lock, if that is known. */
  | { readonly type: 'release' | 'expire'; readonly token: number; readonly ended: boolean | undefined }

const name = 'lock'
const operations = ['acquire', 'release', 'expire']

/**
 * Models one lock per key, with increasing fencing tokens. `acquire` returns the token (a number or
 * `{ "token": … }`), or `null` or `false` if the lock is taken. `release` and `expire` take a token, and
 * return whether it held the lock. A missing result counts as true.
 */
export function lockModel(): SequentialModel<LockState, LockOp> {
  return {
    name,
    operations,
    initial: { isHeld: false, token: 0, isExact: true },
    decode,
    step: (state, op) => (op.type === 'acquire' ? acquire(state, op.token) : end(state, op)),
    hash: (state) => mixHash(state.token | 0, (state.isHeld ? 1 : 0) | (state.isExact ? 2 : 0)),
    equal: (a, b) => a.isHeld === b.isHeld && a.token === b.token && a.isExact === b.isExact,
    isObservation: (op) => (op.type === 'acquire' ? op.token === 'refused' : op.ended === false),
    partition: partitionByKey,
    describeState({ isHeld, token, isExact }) {
      return `${isHeld ? 'held' : 'free'}, newest token ${isExact ? token : `>= ${token}`}`
    },
  }
}

function decode(operation: Operation): LockOp {
  const { op, input, output, outcome } = operation
  if (op === 'acquire') {
    if (outcome !== 'ok') return { type: op, token: undefined }
    if (output === null || output === false) return { type: op, token: 'refused' }
    return { type: op, token: tokenOf(operation, output) }
  }
  if (op !== 'release' && op !== 'expire') throw unknownOperation(name, operation, operations)
  const token = tokenOf(operation, input)
  if (typeof output === 'boolean') return { type: op, token, ended: output }
  return { type: op, token, ended: outcome === 'ok' ? true : undefined }
}

function tokenOf(operation: Operation, value: JsonValue | undefined): number {
  const token = memberOf(value, 'token') ?? value
  if (typeof token === 'number' && Number.isSafeInteger(token) && token > 0) return token
  throw malformedOperation(name, operation, `the token is ${shown(token)}, but must be an integer > 0`)
}

function acquire(state: LockState, token: number | 'refused' | undefined): LockState | undefined {
  if (token === 'refused') return state.isHeld ? state : undefined
  if (state.isHeld) return undefined
  if (token === undefined) return { isHeld: true, token: state.token + 1, isExact: false }
  return token > state.token ? { isHeld: true, token, isExact: true } : undefined
}

/**
 * Applies a release or an expiry. If the held token is inexact, any token from its lower bound up may be the
 * holder's.
 */
function end(state: LockState, op: LockOp & { type: 'release' | 'expire' }): LockState | undefined {
  const canHold = state.isHeld && (state.isExact ? op.token === state.token : op.token >= state.token)
  if (op.ended === false) return canHold && state.isExact ? undefined : state
  return canHold ? { isHeld: false, token: op.token, isExact: true } : undefined
}
