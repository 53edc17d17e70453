import type { Operation } from '../../history/operation.ts'
import {
  checkLinearizability,
  type LinearizabilityOptions,
  type LinearizabilityResult,
} from '../linearizability.ts'
import { transactionsModel } from '../models/transactions.ts'

/**
 * Checks strict serializability (Papadimitriou, 1979) of transactions with conditions, deletes and range
 * reads, in the form of {@link transactionsModel}: each takes effect at one moment between its call and its
 * return.
 */
export function checkStrictSerializability(
  operations: readonly Operation[],
  options: LinearizabilityOptions,
): LinearizabilityResult {
  return checkLinearizability(transactionsModel(), operations, options)
}
