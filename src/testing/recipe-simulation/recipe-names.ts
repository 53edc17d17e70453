import { type Declared, declared } from '../../blocks/declared.ts'
import type { CreateWorkload } from './workload.ts'

/** What the users of each block do in the simulator. */
const workloads = {
  ...declared('workloads'),
  leases: () => import('./workloads/leases.ts'),
} satisfies Readonly<Record<string, () => Promise<{ readonly createWorkload: CreateWorkload }>>>

/** What the simulator can have its users do, by the name that `althing sim` takes. */
export type RecipeName = keyof Declared<'workloads'> | 'leases'

export const recipeNames = Object.keys(workloads) as readonly RecipeName[]

export async function workloadOf(recipe: RecipeName): Promise<CreateWorkload> {
  return (await workloads[recipe]()).createWorkload
}
