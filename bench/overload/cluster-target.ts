import type { Cluster, EndpointCluster } from '../cluster.ts'
import type { Endpoint } from '../options.ts'
import { ourEndpoints } from '../our-cluster.ts'
import type { Target } from './entry.ts'

/** Three nodes. The address is the leader's, so the load competes with its heartbeats. */
export async function startLeader(api: Endpoint | 'http'): Promise<Target> {
  const cluster = (await ourEndpoints(api === 'http' ? 'etcd' : api).start()) as EndpointCluster &
    Required<Cluster>
  const address =
    api === 'http' ? await cluster.httpAddress() : cluster.endpointAddresses[await cluster.leader()]
  return {
    address: address as string,
    pids: cluster.pids,
    term: () => cluster.term(),
    stop: () => cluster.stop(),
  }
}

/** Renews a lease twice a second for as long as the process runs. The result tells whether a renewal has failed. */
export function keepRenewing(renew: () => Promise<boolean>): () => boolean {
  let hasFailed = false
  const attempt = async (): Promise<void> => {
    if (!(await renew().catch(() => false))) hasFailed = true
  }
  setInterval(() => void attempt(), 500)
  return () => hasFailed
}
