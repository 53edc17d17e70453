// Reads a Redis server's settings, and derives the store's guarantees from them.
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { StoreCapabilities } from '../../core/contracts/store.ts'
import { maxSweepMs } from '../polling/upkeep.ts'
import type { Link } from './link.ts'
import { replyCodeOf } from './redis-errors.ts'
import { infoProbe } from './scripts/server-info.ts'

const oldestVersion = 7

/** What the options say about the deployment, beyond what the server reports. */
export interface KnownSetUp {
  /** Whether the client uses Sentinels or a Cluster, so that another server may take over. */
  readonly mayFailOver: boolean
  /** Whether the user has stated that the server syncs every write and never fails over. */
  readonly statedSyncedAlone: boolean
}

/** The settings that the engine reads from `INFO` and `CONFIG GET`. */
export interface ServerSettings {
  readonly version: string
  /** The name and version, for display. */
  readonly product?: string
  /** `ElastiCache` or `MemoryDB`, by the server's own report. */
  readonly service?: string | undefined
  /** The primaries that a Sentinel monitors. */
  readonly monitored?: readonly string[]
  readonly hasMemoryLimit?: boolean
  readonly mode: string
  readonly role: string
  readonly evictionPolicy: string
  readonly keepsLog: boolean
  /** `undefined` if the server forbids `CONFIG GET`. */
  readonly syncsAlways: boolean | undefined
  /** Whether the server has or had replicas, one of which may be promoted. */
  readonly hasReplicas: boolean
  /** Whether scripts cannot read `INFO`. They then notice a restart only after a client reconnects. */
  readonly hidesInfo?: boolean
}

/** Rejects with the client library's error. */
export async function readSettings(link: Link): Promise<ServerSettings> {
  const info = fieldsOf(String(await link.command('info', [])))
  const config = await readConfig(link)
  return {
    version: info.get('redis_version') ?? '',
    product: info.has('valkey_version')
      ? `Valkey ${info.get('valkey_version')}`
      : `Redis ${info.get('redis_version')}`,
    service: /^Amazon (ElastiCache|MemoryDB)/.exec(info.get('os') ?? '')?.[1],
    monitored: [...info.values()].flatMap((line) => /^name=([^,]+),status=/.exec(line)?.[1] ?? []),
    hasMemoryLimit: info.get('maxmemory') !== '0',
    mode: info.get('redis_mode') ?? info.get('server_mode') ?? '',
    role: info.get('role') ?? '',
    evictionPolicy: info.get('maxmemory_policy') ?? config?.get('maxmemory-policy') ?? '',
    keepsLog: info.get('aof_enabled') === '1',
    syncsAlways:
      config === undefined
        ? undefined
        : config.get('appendfsync') === 'always' && config.get('no-appendfsync-on-rewrite') === 'no',
    hasReplicas: hasReplicas(info),
    hidesInfo: info.get('role') === 'master' && (await hidesInfo(link)),
  }
}

/** Ignores a refusal: a user who may run no scripts learns that from the first real one. */
async function hidesInfo(link: Link): Promise<boolean> {
  try {
    return (await link.command('eval', [infoProbe, '0'])) === 0
  } catch (error) {
    if (!['ERR', 'NOPERM'].includes(replyCodeOf(error) ?? '')) throw error
    return false
  }
}

/** Returns `undefined` if the server forbids `CONFIG GET`, as many managed ones do. */
async function readConfig(link: Link): Promise<ReadonlyMap<string, string> | undefined> {
  try {
    const wanted = ['appendfsync', 'no-appendfsync-on-rewrite', 'maxmemory-policy']
    const reply = (await link.command('config', ['get', ...wanted])) as readonly Buffer[]
    const config = new Map<string, string>()
    for (let i = 0; i + 1 < reply.length; i += 2) config.set(String(reply[i]), String(reply[i + 1]))
    return config.has('appendfsync') && config.has('no-appendfsync-on-rewrite') ? config : undefined
  } catch (error) {
    if (replyCodeOf(error) === undefined) throw error
    return undefined
  }
}

/** A replica that is briefly away counts too. The replication backlog reveals it, and so does a past failover. */
function hasReplicas(info: ReadonlyMap<string, string>): boolean {
  return (
    info.get('connected_slaves') !== '0' ||
    info.get('repl_backlog_active') === '1' ||
    info.get('cluster_enabled') === '1' ||
    Number(info.get('second_repl_offset') ?? -1) >= 0
  )
}

/** Throws `incompatible-peer` if the engine would be incorrect on this server, and `unavailable` for a replica. */
export function assertFit(settings: ServerSettings): void {
  const { version, mode, role } = settings
  if (mode === 'sentinel')
    throw unfit('it is a Sentinel: give its address as one of `sentinels`, and the name of the primary')
  if (!(Number.parseInt(version, 10) >= oldestVersion))
    throw unfit(`its version is ${version}, but at least ${oldestVersion} is needed`)
  if (role !== 'master') throw refusal('unavailable', 'this server is a replica: connect to the primary')
}

/** Which keys the server may evict. `volatile` means those with an expiry, so not the store's own keys or jobs. */
export function evictedKeys({ evictionPolicy }: ServerSettings): 'none' | 'volatile' | 'all' {
  if (evictionPolicy === 'noeviction') return 'none'
  return evictionPolicy.startsWith('volatile-') ? 'volatile' : 'all'
}

type Weakness = [applies: boolean, message: string, advice: string]

/** Lists each way in which the server can lose an acknowledged write. */
export function weaknessesOf(
  settings: ServerSettings,
  known: KnownSetUp,
): { message: string; advice: string }[] {
  const { evictionPolicy, keepsLog, syncsAlways, service } = settings
  const ofAnyServer: Weakness[] = [
    [
      evictionPolicy !== 'noeviction',
      `a full server evicts keys (${evictionPolicy})`,
      "set 'maxmemory-policy noeviction'",
    ],
    [service === 'ElastiCache', 'a restart or failover of ElastiCache can lose writes', 'use MemoryDB'],
    [
      settings.hidesInfo === true,
      'a restart or failover may go unnoticed, because scripts cannot read INFO',
      'use a server that allows INFO in scripts',
    ],
  ]
  // Neither service has these settings. MemoryDB acknowledges a write once it is in a log in several zones.
  const ofOwnServer: Weakness[] = [
    [!keepsLog, 'a crash loses all writes since the last snapshot', "set 'appendonly yes'"],
    [
      syncsAlways === false,
      'writes are acknowledged before they are synced',
      "set 'appendfsync always' and 'no-appendfsync-on-rewrite no'",
    ],
    [
      syncsAlways === undefined && !known.statedSyncedAlone,
      'the sync settings cannot be read',
      'allow CONFIG GET',
    ],
    [
      settings.hasReplicas || known.mayFailOver,
      'a failover can lose writes',
      'use one server without replicas, Sentinel or Cluster',
    ],
  ]
  const all = service === undefined ? [...ofAnyServer, ...ofOwnServer] : ofAnyServer
  return all.filter(([applies]) => applies).map(([, message, advice]) => ({ message, advice }))
}

/** The guarantees that a store on this server provides. */
export function capabilitiesOf(settings: ServerSettings, known: KnownSetUp): StoreCapabilities {
  const remedy = weaknessesOf(settings, known)
    .map(({ advice }) => advice)
    .join(', ')
  const isDurable = remedy === ''
  const evicted = evictedKeys(settings)
  const disk = settings.service === 'MemoryDB' ? 'quorum-disk' : 'disk'
  return {
    linearizable: isDurable,
    durability: isDurable ? disk : 'memory',
    leaseSurvivesFailover: isDurable,
    timeAuthority: 'server',
    leaseExpiryResolutionMs: 2 * maxSweepMs,
    fencing: isDurable,
    watchResume: true,
    exactlyOnce: evicted === 'none',
    // A cache can load its values again.
    ...(isDurable ? {} : { remedy, bestEffort: ['cache'] }),
  }
}

function fieldsOf(info: string): ReadonlyMap<string, string> {
  const fields = new Map<string, string>()
  for (const line of info.split('\r\n')) {
    const at = line.indexOf(':')
    if (at > 0) fields.set(line.slice(0, at), line.slice(at + 1))
  }
  return fields
}

function unfit(why: string): AlthingError {
  return refusal('incompatible-peer', `this server cannot host a store: ${why}`)
}
