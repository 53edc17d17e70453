import { type Declared, declared } from '../../../blocks/declared.ts'
import type { CreateWorkload, WorkloadClass } from '../../../testing/recipe-simulation/workload.ts'

/** Loads the workload of each block: what its simulated users do, and what is checked. */
const workloads = {
  ...declared('workloads'),
  leases: async () => (await import('./workloads/leases.ts')).LeaseWorkload,
} satisfies Readonly<Record<string, () => Promise<WorkloadClass>>>

/** The name of a simulated workload, as passed to `althing sim`. */
export type RecipeName = keyof Declared<'workloads'> | 'leases'

/** The names of all simulated workloads. */
export const recipeNames = Object.keys(workloads) as readonly RecipeName[]

export async function workloadOf(recipe: RecipeName): Promise<CreateWorkload> {
  const BlockWorkload = await workloads[recipe]()
  return (stage) => new BlockWorkload(stage)
}
