import type { JsonValue } from '../../../core/base/json-value.ts'
import type { Operation } from '../../history/operation.ts'
import { canonicalNull, type CanonicalValue, canonicalValue } from '../canonical-value.ts'
import type { SequentialModel } from '../sequential-model.ts'
import { malformedOperation, resultsOf, shown, stepsOf, unknownOperation } from './decoding.ts'
import { kvModel, type KvState } from './kv.ts'

/** One step of a transaction. `seen` is the value that it read, and is absent if the outcome is unknown. */
type Step =
  | { readonly verb: 'get'; readonly key: string; readonly seen?: CanonicalValue }
  | {
      readonly verb: 'if'
      readonly key: string
      readonly seen?: CanonicalValue
      readonly value: CanonicalValue
    }
  | { readonly verb: 'put'; readonly key: string; readonly value: CanonicalValue }
  | { readonly verb: 'range'; readonly key: string; readonly end: string; readonly seen?: KvState }

export type TransactionOp = readonly Step[]

const name = 'transactions'
const forms = '["get", key], ["if", key, value], ["range", key, end], ["put", key, value] or ["delete", key]'

/**
 * Models a whole store as one object, so that a linearizable history is strictly serializable. `txn` takes a list of
 * steps, and returns as many results. `["get", key]` and `["if", key, value]` return the value or `null`. `["range",
 * key, end]` returns an object of all keys from `key` up to `end`. `["put", key, value]` and `["delete", key]` return
 * `null`, and are skipped after an `if` that found another value.
 */
export function transactionsModel(): SequentialModel<KvState, TransactionOp> {
  const { initial, hash, equal, describeState } = kvModel()
  return {
    name,
    operations: ['txn'],
    initial,
    hash,
    equal,
    describeState,
    decode,
    step,
    isObservation: (op) => changesOf(op).length === 0,
    unobserved: (part) => unobserved(part.map(({ op }) => op)),
  }
}

function decode(operation: Operation): TransactionOp {
  if (operation.op !== 'txn') throw unknownOperation(name, operation, ['txn'])
  const steps = stepsOf(name, operation)
  const results = resultsOf(name, operation, steps.length)
  return steps.map((givenStep, i) => {
    const decoded = decodeStep(givenStep, results[i])
    if (decoded !== undefined) return decoded
    const problem = `${shown(givenStep)} must be one of ${forms}; a range returns an object`
    throw malformedOperation(name, operation, problem)
  })
}

function decodeStep(givenStep: JsonValue, result: JsonValue | undefined): Step | undefined {
  const [verb, key, third] = Array.isArray(givenStep) ? (givenStep as readonly JsonValue[]) : []
  if (typeof key !== 'string') return undefined
  const seen = result === undefined ? undefined : canonicalValue(result)
  if (verb === 'get') return { verb, key, seen }
  if (verb === 'delete') return { verb: 'put', key, value: canonicalNull }
  if (third === undefined) return undefined
  if (verb === 'if') return { verb, key, seen, value: canonicalValue(third) }
  if (verb === 'put') return { verb, key, value: canonicalValue(third) }
  if (verb !== 'range' || typeof third !== 'string') return undefined
  if (result === undefined) return { verb, key, end: third }
  if (typeof result !== 'object' || result === null || Array.isArray(result)) return undefined
  const entries = Object.entries(result).map(([each, value]) => [each, canonicalValue(value)] as const)
  return { verb, key, end: third, seen: new Map(entries) }
}

/** Applies a transaction. Returns `undefined` if one of its reads saw anything other than the state at that step. */
function step(state: KvState, op: TransactionOp): KvState | undefined {
  let after: Map<string, CanonicalValue> | undefined
  let conditionsHold = true
  for (const each of op) {
    const now = after ?? state
    const value = now.get(each.key) ?? canonicalNull
    if (each.verb === 'range') {
      if (each.seen !== undefined && !isRange(now, each.key, each.end, each.seen)) return undefined
    } else if (each.verb !== 'put') {
      if (each.seen !== undefined && each.seen !== value) return undefined
      if (each.verb === 'if' && each.value !== value) conditionsHold = false
    } else if (conditionsHold && each.value !== value) {
      after ??= new Map(state)
      if (each.value === canonicalNull) after.delete(each.key)
      else after.set(each.key, each.value)
    }
  }
  return after ?? state
}

function isRange(state: KvState, from: string, end: string, seen: KvState): boolean {
  const inside = [...state].filter(([key]) => from <= key && key < end)
  return inside.length === seen.size && inside.every(([key, value]) => seen.get(key) === value)
}

/** The puts and deletes that the transaction may have applied. */
function changesOf(op: TransactionOp): Step[] {
  const failed = op.findIndex(
    (each) => each.verb === 'if' && each.seen !== undefined && each.seen !== each.value,
  )
  return (failed < 0 ? op : op.slice(0, failed)).filter(({ verb }) => verb === 'put')
}

/**
 * A transaction is unobserved if nobody read or expected its values. Only an `if` of unknown outcome can have seen
 * them. That one failed, and can be dropped too, provided that its transaction wrote nothing before the `if`. A
 * delete is always kept, since reading an absent key leaves no trace.
 */
function unobserved(part: readonly TransactionOp[]): (op: TransactionOp) => boolean {
  const checksBeforeWriting = (op: TransactionOp): boolean =>
    op.findLastIndex(({ verb }) => verb === 'if') < op.findIndex(({ verb }) => verb === 'put')
  if (part.some((op) => changesOf(op).length > 0 && !checksBeforeWriting(op))) return () => false
  const observed = new Set<string>()
  const observe = (key: string, value?: CanonicalValue): unknown => observed.add(JSON.stringify([key, value]))
  for (const each of part.flat()) {
    if (each.verb === 'range') for (const [key, value] of each.seen ?? []) observe(key, value)
    else if (each.verb !== 'put') observe(each.key, each.seen)
    if (each.verb === 'if') observe(each.key, each.value)
  }
  return (op) =>
    op.every(
      (each) =>
        each.verb !== 'put' ||
        (each.value !== canonicalNull && !observed.has(JSON.stringify([each.key, each.value]))),
    )
}
