import type { OperationContext } from '../../core/block/operation.ts'
import type { App } from '../../core/block/test-bed.test-support.ts'

export function contextOf({ store, world }: App): OperationContext {
  return { store, world, signer: (given: string | undefined) => given } as OperationContext
}
