import type { Fence } from '../../core/block/fencing.ts'
import type { StoreModel } from '../../core/model/store-model.ts'
import { InvariantViolation } from './violation.ts'

/**
 * Checks that a client believes it holds a lock or lease only while the store agrees (Gray and Cheriton,
 * "Leases", 1989). `model` is the latest committed state.
 */
export function checkHeldIsInStore(
  user: string,
  { key, token }: Fence,
  model: Pick<StoreModel, 'range'>,
): InvariantViolation | undefined {
  const [kv] = model.range({ key, keysOnly: true }).kvs
  if (kv?.createRevision === token) return undefined
  const found =
    kv === undefined ? 'the store does not have the key' : `the token in the store is ${kv.createRevision}`
  return new InvariantViolation(
    'held-is-in-store',
    `${user} believes that it holds ${key} with token ${token}, and ${found}`,
  )
}
