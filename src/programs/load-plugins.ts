import type { ServerModule } from '../blocks/late-parts.ts'
import { declared } from '../blocks/declared.ts'
import type { HttpPlugin } from '../server/http/http-plugin.ts'
import type { BlockMetrics } from '../server/metrics/block-metrics.ts'
import type { Block } from '../blocks/declaration.ts'
import { refusal } from '../core/contracts/errors.ts'
import type { HomesPlugin } from '../server/homes-plugin.ts'

/** Loads the blocks' plug-ins of one kind, in the order of their list. Each module checks its own export's type. */
export function loadPlugins<Plugin>(
  modules: Readonly<Record<string, () => ServerModule>>,
): Promise<Plugin[]> {
  return Promise.all(Object.values(modules).map(async (load) => (await load()).plugin as Plugin))
}

export function loadHttpPlugins(): Promise<HttpPlugin[]> {
  return loadPlugins(declared('http'))
}

/** Merges what the plug-ins contribute to one object. */
export async function merged<T>(parts: readonly (Promise<Partial<T>> | undefined)[]): Promise<Partial<T>> {
  return Object.assign({}, ...(await Promise.all(parts.filter((part) => part !== undefined)))) as Partial<T>
}

export function loadBlockMetrics(): Promise<BlockMetrics[]> {
  return loadPlugins(declared('metrics'))
}

const withoutHomes: HomesPlugin = {
  list: async () => [],
  urlOf: () => undefined,
  connect: () => ({
    open: () => Promise.reject(refusal('not-found', 'no block has homes')),
    close: async () => {},
  }),
  findings: async () => [],
  whilePaused: (_, work) => work([]),
}

export async function loadHomesPlugin(): Promise<HomesPlugin> {
  const context: Block['operationContext'] = declared('operationContext')
  return ((await context.homeTools?.())?.plugin ?? withoutHomes) as HomesPlugin
}
