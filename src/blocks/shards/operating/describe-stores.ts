import { ifError } from '../../../core/contracts/errors.ts'
import type { ShardAdmin, ShardsStatus } from '../../../core/contracts/shards.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'

/** Describes every sharded store, except any that is removed meanwhile. */
export async function describeStores(admin: ShardAdmin, call: CallOptions): Promise<ShardsStatus[]> {
  const described = (await admin.list(call)).map(({ name }) =>
    admin.describe(name, call).catch(ifError('not-found', [])),
  )
  return (await Promise.all(described)).flat()
}
