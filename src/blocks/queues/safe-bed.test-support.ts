import type { Desk } from '../../core/block/operation.ts'
import type { App } from '../../core/block/test-bed.test-support.ts'

export function deskOf({ store, world }: App): Desk {
  return { store, world, signer: (given: string | undefined) => given } as Desk
}
