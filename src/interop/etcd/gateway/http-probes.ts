// etcd's `GET /health` and `GET /version`, which load balancers and Kubernetes call without signing in.
import { settledWithin } from '../../../core/contracts/waiting.ts'
import type { EndpointHost } from '../../endpoints/endpoint-host.ts'
import { etcdVersion, isFull } from '../maintenance-service.ts'

const quorumWithinMs = 3_000

type Probe = (
  endpointHost: EndpointHost,
  query: URLSearchParams,
) => Promise<readonly [status: number, json: object]>

export const probes: ReadonlyMap<string, Probe> = new Map<string, Probe>([
  ['/version', async () => [200, { etcdserver: etcdVersion, etcdcluster: '3.5.0' }]],
  [
    '/health',
    async (endpointHost, query) => {
      const reason = await problemOf(endpointHost, query)
      return [reason === '' ? 200 : 503, { health: String(reason === ''), reason }]
    },
  ],
])

async function problemOf({ node, world }: EndpointHost, query: URLSearchParams): Promise<string> {
  if (isFull(node) && !query.getAll('exclude').includes('NOSPACE')) return 'ALARM NOSPACE'
  if (query.get('serializable') === 'true') return ''
  if (node.host.group.leader === 0) return 'RAFT NO LEADER'
  let isConfirmed = false
  const confirming = node.access.caughtUp().then(() => (isConfirmed = true))
  await settledWithin(world, confirming, quorumWithinMs)
  return isConfirmed ? '' : 'RAFT NO QUORUM'
}
