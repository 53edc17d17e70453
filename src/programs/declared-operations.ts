import { declared } from '../blocks/declared.ts'
import type { BlockOperations } from '../core/block/operation.ts'

/** HTTP routes, commands and the console's client are generated from these. */
export const operationLoaders = declared('operations')

/** Loads the operations of the block `called`, or those of all blocks if none has that name. */
export async function declaredOperations(
  called?: string,
): Promise<readonly (readonly [name: string, operations: BlockOperations])[]> {
  const all = Object.entries<() => Promise<BlockOperations>>(operationLoaders)
  const matching = all.filter(([name]) => name === called)
  const loaded = (matching.length > 0 ? matching : all).map(
    async ([name, load]) => [name, await load()] as const,
  )
  return await Promise.all(loaded)
}
