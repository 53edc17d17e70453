import { declared } from '../blocks/declared.ts'
import type { BlockOperations } from '../core/block/operation.ts'

/** From these follow HTTP routes, commands and the console's client. */
export const operationLoaders = declared('operations')

/** What the blocks declare, by their names; only that of block `called` where there is one of this name. */
export async function declaredOperations(
  called?: string,
): Promise<readonly (readonly [name: string, operations: BlockOperations])[]> {
  const all = Object.entries<() => Promise<BlockOperations>>(operationLoaders)
  const meant = all.filter(([name]) => name === called)
  const loaded = (meant.length > 0 ? meant : all).map(async ([name, load]) => [name, await load()] as const)
  return await Promise.all(loaded)
}
