import type { JsonValue } from '../../../core/base/json-value.ts'
import { type CanonicalValue, canonicalValue, hashText } from '../canonical-value.ts'
import { partitionByKey, type SequentialModel } from '../sequential-model.ts'
import {
  type CellOp,
  type CellOptions,
  type CellVerb,
  decodeCellOp,
  isCellObservation,
  stepCell,
  unobservedCellChange,
} from './cell.ts'
import { unknownOperation } from './decoding.ts'

export type RegisterModel = SequentialModel<CanonicalValue, CellOp>
/** Options for the register models. */
type RegisterOptions = Pick<CellOptions, 'nilRead'>

/** Models one register per key, with `read` and `write`. Each starts as `initial` (default: `null`). */
export function registerModel(initial: JsonValue = null, options: RegisterOptions = {}): RegisterModel {
  return createRegisterModel('register', ['read', 'write'], { ...options, initial })
}

/** Like {@link registerModel}, plus `cas`, which takes `[expected, new]` and returns whether it succeeded. */
export function casRegisterModel(initial: JsonValue = null, options: RegisterOptions = {}): RegisterModel {
  return createRegisterModel('cas-register', ['read', 'write', 'cas'], { ...options, initial })
}

function createRegisterModel(name: string, verbs: readonly CellVerb[], options: CellOptions): RegisterModel {
  return {
    name,
    operations: verbs,
    initial: canonicalValue(options.initial),
    decode(operation) {
      const verb = verbs.find((known) => known === operation.op)
      if (verb === undefined) throw unknownOperation(name, operation, verbs)
      return decodeCellOp(name, verb, operation, options)
    },
    step: stepCell,
    hash: hashText,
    equal: (a, b) => a === b,
    isObservation: isCellObservation,
    partition: partitionByKey,
    unobserved: (part) => unobservedCellChange(part.map(({ op }) => op)),
    describeState: (state) => state,
  }
}
