import { partitionByKey, type SequentialModel } from '../sequential-model.ts'
import { unknownOperation } from './decoding.ts'

export interface MutexOp {
  readonly type: 'acquire' | 'release'
  /** Whether the call returned `false`, because the mutex was already held (`acquire`) or free (`release`). */
  readonly isRefused: boolean
}

const name = 'mutex'
const operations = ['acquire', 'release']

/**
 * Models one mutex per key, initially unlocked. `acquire` succeeds if it is free, and `release` if any
 * process holds it. Otherwise they return `false`.
 */
export function mutexModel(): SequentialModel<boolean, MutexOp> {
  return {
    name,
    operations,
    initial: false,
    decode(operation) {
      const { op, output } = operation
      if (op !== 'acquire' && op !== 'release') throw unknownOperation(name, operation, operations)
      return { type: op, isRefused: output === false }
    },
    step(isHeld, { type, isRefused }) {
      const isPossible = isHeld === (type === 'release')
      if (isRefused) return isPossible ? undefined : isHeld
      return isPossible ? !isHeld : undefined
    },
    hash: Number,
    equal: (a, b) => a === b,
    isObservation: ({ isRefused }) => isRefused,
    partition: partitionByKey,
    describeState: (isHeld) => (isHeld ? 'held' : 'free'),
  }
}
