import type { KeyValue } from '../../../core/contracts/store.ts'
import { instancesIn, type Lookup, type LookupOptions, readRegistry } from '../service-view.ts'
import { nodeServicesOf } from './node-services.ts'
import type { StoreContext } from '../../../server/http/store-context.ts'
import { isUnanswered } from '../../../core/contracts/store-health.ts'

// Reads a range of the service registry with the caller's permissions. If the cluster has no quorum or leader,
// returns this node's last known state, marked as stale: an old address is better than none.
export async function lookUp(
  http: Pick<StoreContext, 'store' | 'node' | 'services'>,
  range: { readonly key: string; readonly end: string },
  options: LookupOptions,
): Promise<Lookup> {
  const { consistency = 'linearizable', timeoutMs, signal } = options
  if (consistency === 'linearizable') {
    try {
      return await readRegistry(http.store, range, { timeoutMs, signal })
    } catch (error) {
      if (!isUnanswered(error) || signal?.aborted === true) throw error
    }
  }
  const { revision, kvs } = await readLocalReplica(http, range)
  const isCutOff = consistency === 'linearizable'
  const { stale, ageMs } = nodeServicesOf(http)?.freshness ?? { stale: isCutOff, ageMs: 0 }
  return { instances: instancesIn(kvs), revision, stale: stale || isCutOff, ageMs }
}

async function readLocalReplica(
  http: Pick<StoreContext, 'node'>,
  range: { readonly key: string; readonly end: string },
): Promise<{ readonly revision: number; readonly kvs: readonly KeyValue[] }> {
  const kvs: KeyValue[] = []
  for (let key = range.key; ;) {
    const reply = await http.node.rangeHere({ ...range, key })
    kvs.push(...reply.kvs)
    const last = reply.kvs.at(-1)
    if (!reply.more || last === undefined) return { revision: reply.revision, kvs }
    key = `${last.key}\u0000`
  }
}
