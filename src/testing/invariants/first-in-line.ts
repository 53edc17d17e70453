import type { KeyRange } from '../../core/contracts/store.ts'
import type { Fence } from '../../core/block/fencing.ts'
import type { StoreModel } from '../../core/model/store-model.ts'
import { InvariantViolation } from './violation.ts'

/**
 * Checks FIFO fairness: a client that acquires a resource must be first in its wait queue. `model` is the
 * latest committed state.
 */
export function checkFirstInLine(
  user: string,
  { key, token }: Fence,
  line: KeyRange,
  model: Pick<StoreModel, 'range'>,
): InvariantViolation | undefined {
  const earlier = model.range({ ...line, keysOnly: true }).kvs.find((kv) => kv.createRevision < token)
  if (earlier === undefined) return undefined
  const what = `${user} believes that it holds ${key} with token ${token}, and ${earlier.key}`
  return new InvariantViolation(
    'first-in-line',
    `${what} with ${earlier.createRevision} is still ahead of it in the wait queue`,
  )
}
