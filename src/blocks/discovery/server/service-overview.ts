import { grouped } from '../../../core/base/grouped.ts'
import type { service } from './service-answers.ts'
import type { z } from 'zod'
import type { Sent } from '../../../core/block/operation.ts'
import type { ReadOptions, Store } from '../../../core/contracts/store.ts'
import type { ServiceInstance } from '../discovery-types.ts'
import { decodeInstance, serviceRange } from '../instance-entry.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'

/** Its instances are ordered by id, whatever their state and health. */
export type ServiceView = Sent<z.output<typeof service>>

/** By service, in the order of their names. */
export function groupServices(instances: readonly ServiceInstance[]): readonly ServiceView[] {
  return [...grouped(instances, (each) => each.service)]
    .map(([name, own]) => ({ name, instances: own }))
    .sort((a, b) => (a.name < b.name ? -1 : 1))
}

export async function findService(store: Store, name: string, options: ReadOptions): Promise<ServiceView> {
  const { kvs } = await readWholeRange(store, serviceRange(name), options)
  return { name, instances: kvs.flatMap((kv) => decodeInstance(kv) ?? []) }
}
