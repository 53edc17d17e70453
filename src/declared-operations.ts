import { blocks } from './blocks.ts'
import type { BlockOperations } from './coordination/operation.ts'

interface Declaring {
  operations?(): Promise<BlockOperations>
}

/** What can be asked for and is no block of a store. */
export const others = {
  alerts: { operations: () => import('./node/observe/alerts/alert-operations.ts') },
  gateway: { operations: () => import('./node/gateway/gateway-operations.ts') },
  traces: { operations: () => import('./node/observe/traces/trace-operations.ts') },
  figures: { operations: () => import('./node/observe/figures/figure-operations.ts') },
  logs: { operations: () => import('./node/observe/logs/log-operations.ts') },
} satisfies Readonly<Record<string, Declaring>>

/** What the blocks declare, by their names; only that of block `called` where there is one of this name. */
export async function declaredOperations(
  called?: string,
): Promise<readonly (readonly [name: string, operations: BlockOperations])[]> {
  const declaring = { ...(blocks as Readonly<Record<string, Declaring>>), ...others }
  const all = Object.entries(declaring).filter(([, { operations }]) => operations !== undefined)
  const meant = all.filter(([name]) => name === called)
  const loaded = (meant.length > 0 ? meant : all).map(
    async ([name, { operations }]) => [name, (await operations?.()) as BlockOperations] as const,
  )
  return await Promise.all(loaded)
}
