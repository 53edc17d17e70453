import type { World } from '../core/contracts/world.ts'
import { NodeLogger } from './logger.ts'
import { createNodeWorld } from './node-world.ts'
import { simulatedPlace } from './simulated-place.ts'

/** The world for a call that was given none. */
export function processWorld(): World {
  return simulatedPlace()?.world ?? createNodeWorld({ dataFolder: '.', logger: new NodeLogger('warn') })
}
