import type { World } from '../../src/core/contracts/world.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'

/** A real world that collects its warnings as text. */
export function warnedWorld(): { readonly world: World; readonly warnings: () => string } {
  const lines: string[] = []
  const log: World['logger']['log'] = (level, message, fields) => {
    if (level === 'warn') lines.push(`${message} ${JSON.stringify(fields)}`)
  }
  return { world: createNodeWorld({ dataFolder: '.', logger: { log } }), warnings: () => lines.join('\n') }
}
