import type { ServerModule } from '../blocks/late-parts.ts'

/** Loads one field of the blocks' declarations, in the order of their list. Each module checks the type of its own export. */
export function loadPlugins<Plugin>(
  modules: Readonly<Record<string, () => ServerModule>>,
): Promise<Plugin[]> {
  return Promise.all(Object.values(modules).map(async (load) => (await load()).plugin as Plugin))
}
