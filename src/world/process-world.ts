import type { World } from '../core/contracts/world.ts'
import { NodeLogger } from './logger.ts'
import { createNodeWorld } from './node-world.ts'
import { simulatedPlace } from './simulated-place.ts'

/** The default world for a call that was given none: the simulated one inside a simulation, or else the real one. */
export function processWorld(): World {
  return simulatedPlace()?.world ?? createNodeWorld({ dataFolder: '.', logger: new NodeLogger('warn') })
}
