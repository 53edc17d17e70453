import type { Block } from '../declaration.ts'
import { atomicInventory } from './atomic-inventory.ts'
import { atomicRequirements, Atomics } from './atomics.ts'
import { barrierInventory } from './barrier-inventory.ts'
import { barrierRequirements, Barriers } from './barriers.ts'
import { counterInventory } from './counter-inventory.ts'
import { counterRequirements, Counters } from './counters.ts'
import { latchInventory } from './latch-inventory.ts'
import { Latches, latchRequirements } from './latches.ts'

export const primitives = {
  services: {
    barriers: { needs: () => barrierRequirements, create: (parts) => new Barriers(parts) },
    latches: { needs: () => latchRequirements, create: (parts) => new Latches(parts) },
    counters: {
      needs: () => counterRequirements,
      create: (parts) => new Counters(parts),
    },
    atomics: { needs: () => atomicRequirements, create: (parts) => new Atomics(parts) },
  },
  permissions: {
    barriers: { write: ['barriers/NAME/', 'double-barriers/NAME/'] },
    latches: { write: ['latches/NAME', 'latches/NAME/'] },
    counters: { write: ['counters/NAME'] },
    atomics: { write: ['atomics/NAME'] },
  },
  data: {
    atomics: () => atomicInventory,
    barriers: () => barrierInventory,
    counters: () => counterInventory,
    latches: () => latchInventory,
  },
  workloads: { barriers: () => import('./sim/barriers.ts'), counters: () => import('./sim/counters.ts') },
} satisfies Block
