// ZooKeeper's four-letter commands, such as `ruok`, which monitoring sends instead of a handshake. They carry no
// password, so none shows a path or any data.
import { prefixRange } from '../../core/base/bytes.ts'
import { sum } from '../../core/base/sum.ts'
import { parseAddress } from '../../core/contracts/address.ts'
import { nodesPrefix } from '../../blocks/tree/tree-path.ts'
import { version } from '../../core/base/version.ts'
import type { Connection } from './connection.ts'
import type { EndpointParts } from './endpoint-parts.ts'
import { sessionsPrefix, maxSessionTimeoutMs, minSessionTimeoutMs } from './session.ts'
import type { Traffic } from './traffic.ts'

interface Endpoint extends EndpointParts {
  readonly address: string
  readonly connections: ReadonlySet<Connection>
}

/** The version that we report. Clients choose features by the number in front. */
const release = `3.9.0-althing-${version}`
const notServing = 'This ZooKeeper instance is not currently serving requests\n'

const forAll = new Map<string, (endpoint: Endpoint, isAdmin: boolean) => string>([
  ['ruok', () => 'imok'],
  ['isro', readOnlyText],
  ['srvr', (endpoint) => serverText(endpoint, '')],
  [
    'stat',
    (endpoint, isAdmin) => serverText(endpoint, `Clients:\n${isAdmin ? clientsText(endpoint) : ''}\n`),
  ],
  ['mntr', monitorText],
  ['conf', configurationText],
  ['envi', () => `Environment:\nzookeeper.version=${release}\nalthing.version=${version}\n`],
  ['wchs', watchesText],
])

/** These commands show other clients, or change something. */
const forAdmins = new Map<string, (endpoint: Endpoint) => string>([
  ['cons', (endpoint) => `${clientsText(endpoint, { isLong: true })}\n`],
  ['srst', (endpoint) => reset([endpoint.traffic], 'Server')],
  ['crst', (endpoint) => reset(trafficOfConnections(endpoint), 'Connection')],
])

const refused = new Set(['dump', 'wchc', 'wchp', 'dirs', 'hash', 'gtmk', 'stmk'])

export function answerWord(endpoint: Endpoint, word: string, isAdmin: boolean): string | undefined {
  const answer = forAll.get(word) ?? (isAdmin ? forAdmins.get(word) : undefined)
  if (answer !== undefined) return answer(endpoint, isAdmin)
  const isKnown = refused.has(word) || forAdmins.has(word)
  return isKnown ? `${word} is not executed because it is not in the whitelist.\n` : undefined
}

function modeOf({ endpointHost, isReadOnly }: Endpoint): string | undefined {
  const { isReady, role, members } = endpointHost.node.status()
  if (isReadOnly) return 'read-only'
  if (!isReady) return undefined
  if (members.length === 1) return 'standalone'
  if (role === 'leader') return 'leader'
  return members.some(({ id, isVoter }) => id === endpointHost.node.id && isVoter) ? 'follower' : 'observer'
}

function watchesText({ watches }: Endpoint): string {
  return `${watches.owners} connections watching ${watches.paths} paths\nTotal watches:${watches.size}\n`
}

function readOnlyText(endpoint: Endpoint): string {
  if (modeOf(endpoint) === undefined) return 'null'
  return endpoint.isReadOnly ? 'ro' : 'rw'
}

function countKeys({ endpointHost }: Endpoint, prefix: string): number {
  return endpointHost.node.host.model.range({ ...prefixRange(prefix), countOnly: true }).count
}

function outstandingOf({ connections }: Endpoint): number {
  return sum([...connections].map(({ conversation }) => conversation?.outstanding ?? 0))
}

function latenciesOf({ latencyMsMin, latencyMsMean, latencyMsMax }: Traffic): [number, string, number] {
  return [Math.floor(latencyMsMin), latencyMsMean.toFixed(4), Math.ceil(latencyMsMax)]
}

function lines(fields: Readonly<Record<string, string | number>>, separator: string): string {
  return Object.entries(fields)
    .map(([name, value]) => `${name}${separator}${value}\n`)
    .join('')
}

function serverText(endpoint: Endpoint, clients: string): string {
  const mode = modeOf(endpoint)
  if (mode === undefined) return notServing
  const metrics = {
    'Latency min/avg/max': latenciesOf(endpoint.traffic).join('/'),
    Received: endpoint.traffic.received,
    Sent: endpoint.traffic.sent,
    Connections: endpoint.connections.size,
    Outstanding: outstandingOf(endpoint),
    Zxid: `0x${endpoint.feed.revision.toString(16)}`,
    Mode: mode,
    'Node count': countKeys(endpoint, nodesPrefix),
  }
  return `Zookeeper version: ${release}\n${clients}${lines(metrics, ': ')}`
}

function monitorText(endpoint: Endpoint): string {
  const mode = modeOf(endpoint)
  if (mode === undefined) return notServing
  const { node } = endpoint.endpointHost
  const { members, uptimeMs } = node.status()
  const followers = members.filter(({ id, isVoter, isConnected }) => id !== node.id && isVoter && isConnected)
  const [min, mean, max] = latenciesOf(endpoint.traffic)
  const metrics = {
    zk_version: release,
    zk_server_state: mode,
    zk_avg_latency: mean,
    zk_max_latency: max,
    zk_min_latency: min,
    zk_packets_received: endpoint.traffic.received,
    zk_packets_sent: endpoint.traffic.sent,
    zk_num_alive_connections: endpoint.connections.size,
    zk_outstanding_requests: outstandingOf(endpoint),
    zk_znode_count: countKeys(endpoint, nodesPrefix),
    zk_watch_count: endpoint.watches.size,
    zk_ephemerals_count: countEphemerals(endpoint),
    zk_global_sessions: countKeys(endpoint, sessionsPrefix),
    zk_approximate_data_size: node.host.model.bytes,
    zk_uptime: Math.round(uptimeMs),
    zk_quorum_size: members.filter(({ isVoter }) => isVoter).length,
    ...(mode === 'leader' && {
      zk_followers: followers.length,
      zk_synced_followers: followers.filter(({ state }) => state === 'replicate').length,
    }),
  }
  return lines(metrics, '\t')
}

/** Counts the znodes on the leases of sessions. */
function countEphemerals({ endpointHost }: Endpoint): number {
  const { model } = endpointHost.node.host
  return model
    .range({ ...prefixRange(sessionsPrefix), keysOnly: true })
    .kvs.flatMap(({ lease }) => model.lease(lease)?.keys ?? [])
    .filter((key) => key.startsWith(nodesPrefix)).length
}

function configurationText({ address, endpointHost }: Endpoint): string {
  const settings = {
    clientPort: parseAddress(address).port,
    minSessionTimeout: minSessionTimeoutMs,
    maxSessionTimeout: maxSessionTimeoutMs,
    serverId: endpointHost.node.id,
  }
  return lines(settings, '=')
}

function clientsText({ connections }: Endpoint, { isLong = false } = {}): string {
  const rows = [...connections].map(({ origin, conversation, establishedWallMs }) => {
    if (conversation === undefined) return ` /${origin.remoteAddress}[0](queued=0,recved=0,sent=0)\n`
    const { session, traffic, outstanding } = conversation
    const [min, mean, max] = latenciesOf(traffic)
    const counts = `queued=${outstanding},recved=${traffic.received},sent=${traffic.sent}`
    const more = `,sid=0x${session.id.toString(16)},est=${Math.round(establishedWallMs)},to=${session.timeoutMs},minlat=${min},avglat=${Math.round(Number(mean))},maxlat=${max}`
    return ` /${origin.remoteAddress}[1](${counts}${isLong ? more : ''})\n`
  })
  return rows.join('')
}

function trafficOfConnections({ connections }: Endpoint): Traffic[] {
  return [...connections].flatMap(({ conversation }) => conversation?.traffic ?? [])
}

function reset(all: readonly Traffic[], what: string): string {
  for (const traffic of all) traffic.reset()
  return `${what} stats reset.\n`
}
