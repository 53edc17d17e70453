/** The commands that monitoring sends instead of a handshake. They carry no password, so none shows a path or any data. */
import { prefixRange } from '../../core/base/bytes.ts'
import { parseAddress } from '../../core/contracts/address.ts'
import { nodesPrefix } from '../../blocks/tree/tree-path.ts'
import { version } from '../../core/base/version.ts'
import type { Connection } from './connection.ts'
import type { DoorParts } from './door-parts.ts'
import { sessionsPrefix, sessionTimeoutMsMax, sessionTimeoutMsMin } from './session.ts'
import type { Traffic } from './traffic.ts'

interface Door extends DoorParts {
  readonly address: string
  readonly connections: ReadonlySet<Connection>
}

/** Clients choose features by the number in front. */
const release = `3.9.0-althing-${version}`
const notServing = 'This ZooKeeper instance is not currently serving requests\n'

const forAll = new Map<string, (door: Door, isAdmin: boolean) => string>([
  ['ruok', () => 'imok'],
  ['isro', (door) => (modeOf(door) === undefined ? 'null' : door.isReadOnly ? 'ro' : 'rw')],
  ['srvr', (door) => serverText(door, '')],
  ['stat', (door, isAdmin) => serverText(door, `Clients:\n${isAdmin ? clientsText(door, false) : ''}\n`)],
  ['mntr', monitorText],
  ['conf', configurationText],
  ['envi', () => `Environment:\nzookeeper.version=${release}\nalthing.version=${version}\n`],
  [
    'wchs',
    ({ watches }) =>
      `${watches.owners} connections watching ${watches.paths} paths\nTotal watches:${watches.size}\n`,
  ],
])

/** These show other clients, or change something. */
const forAdmins = new Map<string, (door: Door) => string>([
  ['cons', (door) => `${clientsText(door, true)}\n`],
  ['srst', (door) => reset([door.traffic], 'Server')],
  [
    'crst',
    (door) =>
      reset(
        [...door.connections].flatMap((each) => each.conversation?.traffic ?? []),
        'Connection',
      ),
  ],
])

const refused = new Set(['dump', 'wchc', 'wchp', 'dirs', 'hash', 'gtmk', 'stmk'])

export function answerWord(door: Door, word: string, isAdmin: boolean): string | undefined {
  const answer = forAll.get(word) ?? (isAdmin ? forAdmins.get(word) : undefined)
  if (answer !== undefined) return answer(door, isAdmin)
  const isKnown = refused.has(word) || forAdmins.has(word)
  return isKnown ? `${word} is not executed because it is not in the whitelist.\n` : undefined
}

function modeOf({ doorway, isReadOnly }: Door): string | undefined {
  const { isReady, role, members } = doorway.node.status()
  if (isReadOnly) return 'read-only'
  if (!isReady) return undefined
  if (members.length === 1) return 'standalone'
  if (role === 'leader') return 'leader'
  return members.some(({ id, isVoter }) => id === doorway.node.id && isVoter) ? 'follower' : 'observer'
}

function countKeys({ doorway }: Door, prefix: string): number {
  return doorway.node.host.model.range({ ...prefixRange(prefix), countOnly: true }).count
}

function outstandingOf({ connections }: Door): number {
  return [...connections].reduce((sum, { conversation }) => sum + (conversation?.outstanding ?? 0), 0)
}

function latenciesOf({ latencyMsMin, latencyMsMean, latencyMsMax }: Traffic): [number, string, number] {
  return [Math.floor(latencyMsMin), latencyMsMean.toFixed(4), Math.ceil(latencyMsMax)]
}

function lines(fields: Readonly<Record<string, string | number>>, separator: string): string {
  return Object.entries(fields)
    .map(([name, value]) => `${name}${separator}${value}\n`)
    .join('')
}

function serverText(door: Door, clients: string): string {
  const mode = modeOf(door)
  if (mode === undefined) return notServing
  const figures = {
    'Latency min/avg/max': latenciesOf(door.traffic).join('/'),
    Received: door.traffic.received,
    Sent: door.traffic.sent,
    Connections: door.connections.size,
    Outstanding: outstandingOf(door),
    Zxid: `0x${door.feed.revision.toString(16)}`,
    Mode: mode,
    'Node count': countKeys(door, nodesPrefix),
  }
  return `Zookeeper version: ${release}\n${clients}${lines(figures, ': ')}`
}

function monitorText(door: Door): string {
  const mode = modeOf(door)
  if (mode === undefined) return notServing
  const { node } = door.doorway
  const { members, uptimeMs } = node.status()
  const followers = members.filter(({ id, isVoter, isConnected }) => id !== node.id && isVoter && isConnected)
  const [min, mean, max] = latenciesOf(door.traffic)
  const figures = {
    zk_version: release,
    zk_server_state: mode,
    zk_avg_latency: mean,
    zk_max_latency: max,
    zk_min_latency: min,
    zk_packets_received: door.traffic.received,
    zk_packets_sent: door.traffic.sent,
    zk_num_alive_connections: door.connections.size,
    zk_outstanding_requests: outstandingOf(door),
    zk_znode_count: countKeys(door, nodesPrefix),
    zk_watch_count: door.watches.size,
    zk_ephemerals_count: countEphemerals(door),
    zk_global_sessions: countKeys(door, sessionsPrefix),
    zk_approximate_data_size: node.host.model.bytes,
    zk_uptime: Math.round(uptimeMs),
    zk_quorum_size: members.filter(({ isVoter }) => isVoter).length,
    ...(mode === 'leader' && {
      zk_followers: followers.length,
      zk_synced_followers: followers.filter(({ state }) => state === 'replicate').length,
    }),
  }
  return lines(figures, '\t')
}

/** The nodes on the leases of sessions. */
function countEphemerals({ doorway }: Door): number {
  const { model } = doorway.node.host
  return model
    .range({ ...prefixRange(sessionsPrefix), keysOnly: true })
    .kvs.flatMap(({ lease }) => model.lease(lease)?.keys ?? [])
    .filter((key) => key.startsWith(nodesPrefix)).length
}

function configurationText({ address, doorway }: Door): string {
  const settings = {
    clientPort: parseAddress(address).port,
    minSessionTimeout: sessionTimeoutMsMin,
    maxSessionTimeout: sessionTimeoutMsMax,
    serverId: doorway.node.id,
  }
  return lines(settings, '=')
}

function clientsText({ connections }: Door, isLong: boolean): string {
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

function reset(all: readonly Traffic[], what: string): string {
  for (const traffic of all) traffic.reset()
  return `${what} stats reset.\n`
}
