import { cronRequirements } from '../../cron/cron.ts'
import { configRequirements } from '../../config/config.ts'
import { discoveryRequirements } from '../../discovery/discovery.ts'
import { electionRequirements } from '../../elections/election.ts'
import { atomicRequirements } from '../../primitives/atomics.ts'
import { barrierRequirements } from '../../primitives/barriers.ts'
import { counterRequirements } from '../../primitives/counters.ts'
import { latchRequirements } from '../../primitives/latches.ts'
import type { Requirements } from '../../../core/block/guarantees.ts'
import { lockRequirements } from '../../locks/lock.ts'
import { semaphoreRequirements } from '../../semaphores/semaphore.ts'
import { treeRequirements } from '../../tree/tree.ts'

/** The coordination blocks, each with the guarantees that it requires of the engine. */
export const recipes: readonly Requirements[] = [
  lockRequirements,
  electionRequirements,
  discoveryRequirements,
  cronRequirements,
  semaphoreRequirements,
  barrierRequirements,
  latchRequirements,
  counterRequirements,
  atomicRequirements,
  configRequirements,
  treeRequirements,
]
