import type { JsonValue } from '../../../core/base/json-value.ts'
import type { Operation } from '../../history/operation.ts'
import { canonicalNull, type CanonicalValue, canonicalValue, hashText, mixHash } from '../canonical-value.ts'
import { partitionByKey, type SequentialModel } from '../sequential-model.ts'
import { malformedOperation, memberOf, shown, unknownOperation } from './decoding.ts'
import { findRevisionFault, type KeyReplay } from './revision-order.ts'

export interface VersionedState {
  /** `null` while the key does not exist. */
  readonly value: CanonicalValue
  /** The revision of the key's last change (initially 0), or a lower bound if `isExact` is false. */
  readonly revision: number
  /** False if the reply to the last write was lost, so that `revision` is only a lower bound. */
  readonly isExact: boolean
}

export type VersionedOp =
  | {
      readonly type: 'get'
      readonly key: string
      /** The value that was read, or `undefined` if the result is unknown. */
      readonly value: CanonicalValue | undefined
      /** The revision of the key's last change: 0 if the key does not exist, or `undefined` if not reported. */
      readonly modRevision: number | undefined
      /** The store revision at which the key was read, if reported. */
      readonly storeRevision: number | undefined
    }
  | {
      readonly type: 'change'
      readonly key: string
      /** The value to write, or `null` to delete the key. */
      readonly value: CanonicalValue
      /** The `modRevision` that the key must have for the write to apply. 0 requires a missing key. */
      readonly expected: number | undefined
      /** Whether the write was applied, or `undefined` if that is unknown. */
      readonly applied: boolean | undefined
      /** The revision that the write created, if reported. */
      readonly revision: number | undefined
      readonly storeRevision: number | undefined
    }

const name = 'versioned-kv'
const initial: VersionedState = { value: canonicalNull, revision: 0, isExact: true }
const operations = ['get', 'put', 'delete', 'cas']

/**
 * Models the key-value store of Althing or etcd, in which every write creates a store-wide revision. The
 * revisions in results constrain the valid orderings.
 *
 * | op | argument | result |
 * | --- | --- | --- |
 * | `get` | | `{ value, modRevision, revision? }`, or `null` if the key does not exist |
 * | `put` | a non-null value | `{ revision }` |
 * | `delete` | | `{ deleted: boolean, revision? }` |
 * | `cas` | `{ expected: modRevision, value }`; 0 expects a missing key | `{ succeeded: boolean, revision }` |
 *
 * Keys are checked separately. {@link findRevisionFault} checks that revisions follow real time across keys.
 */
export function versionedKvModel(): SequentialModel<VersionedState, VersionedOp> {
  return {
    name,
    operations,
    initial,
    decode,
    step,
    hash: (state) => mixHash(hashText(state.value), (state.revision << 1) | (state.isExact ? 1 : 0)),
    equal: (a, b) => a.revision === b.revision && a.isExact === b.isExact && a.value === b.value,
    isObservation: (op) => op.type === 'get' || op.applied === false,
    partition: partitionByKey,
    unobserved: (part) => unobserved(part.map(({ op }) => op)),
    checkWhole: (history) => findRevisionFault(history, replayKey),
    describeState({ value, revision, isExact }) {
      return `${value} at revision ${isExact ? revision : `>= ${revision}`}`
    },
  }
}

function decode(operation: Operation): VersionedOp {
  const { op, input, output, outcome } = operation
  const key = operation.key ?? ''
  const storeRevision = revisionOf(operation, 'revision')
  if (op === 'get') {
    if (outcome !== 'ok') return { type: op, key, value: undefined, modRevision: undefined, storeRevision }
    const value = canonicalValue(memberOf(output, 'value'))
    const modRevision = value === canonicalNull ? 0 : revisionOf(operation, 'modRevision')
    return { type: op, key, value, modRevision, storeRevision }
  }
  if (op === 'put')
    return toChange(operation, argument(operation, input), undefined, outcome === 'ok' || undefined)
  if (op === 'delete') return toChange(operation, null, undefined, resultFlag(operation, 'deleted'))
  if (op !== 'cas') throw unknownOperation(name, operation, operations)
  const expected = memberOf(input, 'expected')
  if (typeof expected !== 'number' || !Number.isSafeInteger(expected) || expected < 0) {
    throw malformedOperation(name, operation, `expected is ${shown(expected)}, but must be an integer >= 0`)
  }
  return toChange(
    operation,
    argument(operation, memberOf(input, 'value')),
    expected,
    resultFlag(operation, 'succeeded'),
  )
}

function toChange(
  operation: Operation,
  value: JsonValue,
  expected: number | undefined,
  applied: boolean | undefined,
): VersionedOp {
  const storeRevision = revisionOf(operation, 'revision')
  const revision = applied === true ? storeRevision : undefined
  const key = operation.key ?? ''
  return { type: 'change', key, value: canonicalValue(value), expected, applied, revision, storeRevision }
}

function argument(operation: Operation, value: JsonValue | undefined): JsonValue {
  if (value !== undefined && value !== null) return value
  throw malformedOperation(name, operation, 'the call must have a value other than null')
}

function resultFlag(operation: Operation, member: string): boolean | undefined {
  if (operation.outcome !== 'ok') return undefined
  const flag = memberOf(operation.output, member)
  if (typeof flag === 'boolean') return flag
  throw malformedOperation(name, operation, `the result must have the field ${member}: true or false`)
}

function revisionOf(operation: Operation, member: string): number | undefined {
  if (operation.outcome !== 'ok') return undefined
  const revision = memberOf(operation.output, member)
  if (revision === undefined) return undefined
  if (typeof revision === 'number' && Number.isSafeInteger(revision) && revision >= 0) return revision
  throw malformedOperation(name, operation, `${member} is ${shown(revision)}, but must be an integer >= 0`)
}

function step(state: VersionedState, op: VersionedOp): VersionedState | undefined {
  return op.type === 'get' ? get(state, op) : change(state, op)
}

const replayKey: KeyReplay = (ofKey) => {
  let state = initial
  for (const decoded of ofKey) {
    const after = step(state, decoded.op)
    if (after === undefined) return decoded
    state = after
  }
  return undefined
}

function get(state: VersionedState, op: VersionedOp & { type: 'get' }): VersionedState | undefined {
  if (op.value === undefined) return state
  if (op.value !== state.value) return undefined
  if (op.value === canonicalNull || op.modRevision === undefined) return state
  return pinRevision(state, op.modRevision)
}

/** Returns the state with its revision fixed at `revision`, or `undefined` if that is impossible. */
function pinRevision(state: VersionedState, revision: number): VersionedState | undefined {
  if (state.isExact) return revision === state.revision ? state : undefined
  return revision >= state.revision ? { ...state, revision, isExact: true } : undefined
}

/** Applies a put or a delete (no `expected`), or a compare-and-set. Returns `undefined` if its result is impossible. */
function change(state: VersionedState, op: VersionedOp & { type: 'change' }): VersionedState | undefined {
  const exists = state.value !== canonicalNull
  if (op.expected === undefined) {
    const hasEffect = exists || op.value !== canonicalNull
    if (op.applied === false) return hasEffect ? undefined : state
    return hasEffect ? advance(state, op) : undefined
  }
  if (op.applied === false) return mustMatch(state, exists, op.expected) ? undefined : state
  if (op.expected === 0) return exists ? undefined : advance(state, op)
  const pinned = exists ? pinRevision(state, op.expected) : undefined
  return pinned === undefined ? undefined : advance(pinned, op)
}

/** Whether the comparison certainly holds. With an inexact revision it may fail, unless it expects a missing key. */
function mustMatch(state: VersionedState, exists: boolean, expected: number): boolean {
  if (expected === 0 || !exists) return (expected === 0) === !exists
  return state.isExact && state.revision === expected
}

function advance(state: VersionedState, op: VersionedOp & { type: 'change' }): VersionedState | undefined {
  if (op.revision === undefined) return { value: op.value, revision: state.revision + 1, isExact: false }
  return op.revision > state.revision ? { value: op.value, revision: op.revision, isExact: true } : undefined
}

/**
 * A change is unobserved if no get returned its value. That requires a key without a compare-and-set or an answered
 * delete, which reveal a change without naming its value. Revisions reveal nothing, since they may have gaps.
 */
function unobserved(part: readonly VersionedOp[]): (op: VersionedOp) => boolean {
  const seen = new Set<CanonicalValue>()
  for (const op of part) {
    if (op.type === 'get') {
      if (op.value !== undefined) seen.add(op.value)
    } else if (op.expected !== undefined || (op.value === canonicalNull && op.applied !== undefined)) {
      return () => false
    }
  }
  return (op) => op.type === 'change' && !seen.has(op.value)
}
