import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { withNode } from '../../cli/open-node.ts'
import { AlthingError, invalidArgument } from '../../core/contracts/errors.ts'
import { checkLocation, type NodeLocation } from '../../core/contracts/location.ts'
import { pause, pollUntil } from '../../core/contracts/waiting.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { World } from '../../core/contracts/world.ts'
import { newClusterId } from '../backup/restore-backup.ts'
import {
  assertSameProtocol,
  checkMemberCount,
  minMembers,
  namedProtocol,
} from '../../cluster/node/cluster-protocol.ts'
import type { NodeStatus } from '../../cluster/node/node-status.ts'
import { LinkDelays } from '../../cluster/serving/link-delays.ts'
import { type ConsensusProtocol, protocolCapabilities } from '../../protocols/consensus.ts'
import { publicKeyOf } from '../../protocols/member-keys.ts'
import { lockDirectory } from '../../world/folder-lock.ts'
import { heapFlags } from '../../world/heap-limit.ts'
import { makeFolder } from '../../world/make-folder.ts'
import { fileReason } from '../../world/system-errors.ts'
import {
  alreadyRuns,
  type NodePlace,
  readNote,
  runningPlaces,
  urlOf,
  writeNote,
} from '../../server/cluster-note.ts'
import { startControlServer } from './control-server.ts'
import { storeDirectory } from '../../engines/open/data-folder.ts'
import { freePorts } from '../../server/free-ports.ts'
import { type EndpointPorts, localEndpoints } from '../../interop/endpoints/endpoint-ports.ts'
import type { HttpListener } from '../../server/http-listener.ts'
import { consoleAddress } from '../../server/http/access/console-token.ts'
import { consoleTokenFor, keepConsoleToken } from '../../server/kept-console-token.ts'
import { ensureMemberSecret, readMemberSecret } from './member-secret.ts'
import { hasRecovered, recoveringMessage } from './recovery.ts'
import { Supervisor } from './supervisor.ts'

/** The `althing` command as a script, for child processes. */
export const commandScript = fileURLToPath(new URL('../../cli/main.js', import.meta.url))

export interface LocalClusterOptions {
  readonly world: World
  /** 1 to 9. Default: as many as the folder holds. A new cluster gets 3, or as many as its protocol needs. */
  readonly nodes?: number | undefined
  /** Default: the folder's, and raft for a new one. */
  readonly protocol?: ConsensusProtocol | undefined
  /** The folder for the nodes' data and the processes' log files. */
  readonly dataFolder: string
  /** Assigned to the nodes round-robin. */
  readonly regions?: readonly string[]
  /** Assigned round-robin within each region. */
  readonly zones?: readonly string[]
  /** Simulated delays between the regions; see {@link LinkDelays}. */
  readonly delays?: string
  /** The etcd and ZooKeeper APIs to serve. Default: none. A folder keeps their ports between runs. */
  readonly endpoints?: EndpointPorts
  /** The length of each store's history. Default: a node's default. */
  readonly keepRevisions?: number
  /** See `ClusterNodeOptions`. */
  readonly lingerMs?: number
}

/** The options with their defaults filled in. */
type FullOptions = LocalClusterOptions & { readonly nodes: number; readonly protocol: ConsensusProtocol }

type FolderLock = Awaited<ReturnType<typeof lockDirectory>>

type LocalPlace = NodePlace & { readonly http: string; readonly cluster: string }

/** A start fails when no node has advanced for this long. Some groups replay their whole log without a report. */
export const startStallMs = 180_000

/** How long the nodes of a killed supervisor may take to end. */
const maxSurvivorsMs = 10_000

async function makeDataFolder(folder: string): Promise<void> {
  try {
    await makeFolder(resolve(folder))
  } catch (cause) {
    throw new AlthingError('disk-failed', `the folder ${folder} cannot be made: ${fileReason(cause)}`, {
      outcome: 'none',
      cause,
    })
  }
}

/** A cluster of node processes on this machine, under one supervisor. */
export class LocalCluster {
  readonly supervisor: Supervisor
  readonly places: readonly LocalPlace[]
  readonly clusterId: string
  readonly protocol: ConsensusProtocol
  /** The same on all nodes. */
  readonly consoleToken: string
  readonly #world: World
  readonly #control: HttpListener
  readonly #lock: FolderLock
  readonly #listening = new Set<string>()
  #onRecovery: ((progress: string) => void) | undefined

  /** Starts the nodes; {@link ready} waits for them. Rejects with `disk-failed`, or `conflict` if already running. */
  static async start(given: LocalClusterOptions): Promise<LocalCluster> {
    const options = withClusterDefaults(given)
    const { dataFolder } = options
    checkRegions(options)
    await makeDataFolder(dataFolder)
    let lock: FolderLock | undefined
    try {
      lock = await lockDirectory(dataFolder)
      return await LocalCluster.#startLocked(options, lock)
    } catch (error) {
      await lock?.release()
      throw alreadyRuns(dataFolder, error)
    }
  }

  static async #startLocked(options: FullOptions, lock: FolderLock): Promise<LocalCluster> {
    const { world, dataFolder } = options
    const places = await withEndpoints(options, await placesOf(options))
    const memberKeys = await memberKeysOf(options, places)
    await survivorsGone(world, dataFolder)
    const consoleToken = consoleTokenFor(dataFolder, world)
    keepConsoleToken(dataFolder, consoleToken)
    const supervisor = new Supervisor(world, join(dataFolder, 'logs'))
    const control = await startControlServer(supervisor)
    const cluster = new LocalCluster(world, supervisor, control, places, { lock, consoleToken })
    for (const place of places) cluster.#addNode(place, options, memberKeys)
    return cluster
  }

  private constructor(
    world: World,
    supervisor: Supervisor,
    control: HttpListener,
    places: readonly LocalPlace[],
    { lock, consoleToken }: { readonly lock: FolderLock; readonly consoleToken: string },
  ) {
    this.#world = world
    this.supervisor = supervisor
    this.#control = control
    this.places = places
    this.clusterId = places[0]?.cluster ?? ''
    this.protocol = places[0]?.protocol ?? 'raft'
    this.#lock = lock
    this.consoleToken = consoleToken
  }

  get url(): string {
    return urlOf(this.places)
  }

  /** `host:port` of the supervisor's control server. */
  get controlAddress(): string {
    return this.#control.address
  }

  get consoleUrl(): string {
    return consoleAddress(`http://${this.places[0]?.http}`, this.consoleToken)
  }

  /** Waits until all nodes have recovered. Rejects if one ends, or with `timeout` if none advances for `stallMs`. */
  async ready(stallMs: number, show?: (progress: string) => void): Promise<void> {
    const { clock } = this.#world
    let advancedMs = clock.monotonicMs()
    this.#onRecovery = (progress) => {
      advancedMs = clock.monotonicMs()
      show?.(progress)
    }
    const isStalled = (): boolean => clock.monotonicMs() - advancedMs > stallMs
    try {
      await Promise.all(this.places.map((place) => this.#nodeReady(place, isStalled)))
    } finally {
      this.#onRecovery = undefined
    }
  }

  async stop(): Promise<void> {
    await this.supervisor.stop()
    await this.#control.close()
    await this.#lock.release()
  }

  #addNode(place: LocalPlace, options: LocalClusterOptions, memberKeys: string | undefined): void {
    const name = `node-${place.id}`
    const flags = Object.entries({
      id: String(place.id),
      members: this.places.map(({ id, address }) => `${id}=${address}`).join(','),
      cluster: this.clusterId,
      data: join(options.dataFolder, name),
      http: place.http,
      ...localLocation(options, place.id),
      delays: options.delays,
      'keep-revisions': options.keepRevisions?.toString(),
      linger: options.lingerMs === undefined ? undefined : `${options.lingerMs}ms`,
      etcd: place.etcd,
      zookeeper: place.zookeeper,
      protocol: place.protocol,
      'member-secret': memberKeys && secretFileOf(options.dataFolder, place.id),
      'member-keys': memberKeys,
    })
    this.supervisor.add({
      name,
      kind: 'node',
      script: commandScript,
      args: ['node', ...flags.flatMap(([flag, value]) => (value === undefined ? [] : [`--${flag}`, value]))],
      env: { ALTHING_CONTROL: this.#control.address, ALTHING_CONSOLE_TOKEN: this.consoleToken },
      runtimeFlags: heapFlags(),
      onLogLine: (line) => {
        const progress = /"progress":"(.*?)"/.exec(line)?.[1]
        if (line.includes(`"msg":"${recoveringMessage}"`)) this.#onRecovery?.(`${name}: ${progress}`)
      },
      onLine: (line) => {
        if (line.startsWith('{"event":"listening"')) this.#listening.add(name)
      },
    })
  }

  async #nodeReady({ id, address }: LocalPlace, isStalled: () => boolean): Promise<void> {
    const name = `node-${id}`
    const log = this.supervisor.logFile(name)
    for (;;) {
      const process = this.supervisor.list().find((status) => status.name === name)
      if (process?.state === 'stopped') {
        const reason = this.supervisor.lastFailure(name) ?? process.lastExit
        throw new AlthingError('unavailable', `${name} has ended: ${reason}; see ${log}`)
      }
      // Until the node listens, another process may answer at its address.
      const status = this.#listening.has(name)
        ? await statusOf(this.#world, address, this.clusterId)
        : undefined
      if (status !== undefined && hasRecovered(status)) return
      if (isStalled()) {
        throw new AlthingError(
          'timeout',
          `${name} is not ready: ${status?.problem ?? 'it does not answer'}; see ${log}`,
        )
      }
      await pause(this.#world, 50)
    }
  }
}

function withClusterDefaults(options: LocalClusterOptions): FullOptions {
  const noted = readNote(options.dataFolder)
  const protocol = noted === undefined ? (options.protocol ?? 'raft') : (noted[0]?.protocol ?? 'raft')
  assertSameProtocol(options.dataFolder, protocol, options.protocol)
  const { nodes = noted?.length ?? Math.max(3, minMembers(protocol)) } = options
  wholeNumber('nodes', nodes, 1, 9)
  checkMemberCount('nodes', protocol, nodes)
  return { ...options, nodes, protocol }
}

function secretFileOf(dataFolder: string, id: number): string {
  return join(dataFolder, `node-${id}`, 'member.secret')
}

/** The `--member-keys` list, if the protocol needs one. A new node gets a secret, and an old one must have its own. */
async function memberKeysOf(
  { world, dataFolder, protocol }: FullOptions,
  places: readonly LocalPlace[],
): Promise<string | undefined> {
  if (!protocolCapabilities[protocol].toleratesLiars) return undefined
  const keys: string[] = []
  for (const { id } of places) {
    const folder = join(dataFolder, `node-${id}`)
    const file = secretFileOf(dataFolder, id)
    await makeDataFolder(folder)
    const hasData = existsSync(join(folder, storeDirectory))
    const secret = hasData ? readMemberSecret(file) : ensureMemberSecret(file, world.random).secret
    keys.push(`${id}=${publicKeyOf(secret)}`)
  }
  return keys.join(',')
}

/** The simulated region and zone of node `id`. */
function localLocation(
  { regions = [], zones = [] }: Pick<LocalClusterOptions, 'regions' | 'zones'>,
  id: number,
): NodeLocation {
  const round = Math.floor((id - 1) / Math.max(1, regions.length))
  return { region: regions[(id - 1) % regions.length], zone: zones[round % zones.length] }
}

function checkRegions({ regions = [], zones = [], delays, nodes }: FullOptions): void {
  for (const region of regions) checkLocation({ region })
  for (const zone of zones) checkLocation({ zone })
  if (regions.length > nodes)
    throw invalidArgument('regions', regions, `at most ${nodes}, the number of nodes`)
  if (delays === undefined) return
  if (regions.length === 0) throw invalidArgument('regions', undefined, 'given together with delays')
  const unknownRegion = new LinkDelays('delays', delays).regions.find((region) => !regions.includes(region))
  if (unknownRegion !== undefined)
    throw invalidArgument('delays', unknownRegion, `one of the regions ${regions.join(', ')}`)
}

/** Waits for the nodes of an earlier run, which end shortly after their supervisor. */
async function survivorsGone(world: World, dataFolder: string): Promise<void> {
  const isGone = async (): Promise<boolean> => (await runningPlaces(dataFolder)).length === 0
  await pollUntil(world, isGone, { everyMs: 50, timeoutMs: maxSurvivorsMs })
}

/** Asks a node for its status. Returns `undefined` if it does not answer. */
export async function statusOf(
  world: World,
  address: string,
  clusterId = '',
): Promise<NodeStatus | undefined> {
  return await withNode(world, address, (node) => node.status(), { clusterId, timeoutMs: 1_000 }).catch(
    () => undefined,
  )
}

/** Assigns the ports of the etcd and ZooKeeper APIs. The folder also remembers ports that are off in this run. */
async function withEndpoints(
  { dataFolder, endpoints }: FullOptions,
  places: readonly LocalPlace[],
): Promise<LocalPlace[]> {
  const opened = await localEndpoints(endpoints ?? {}, places)
  const updated = places.map((place, i) => ({ ...place, ...opened[i] }))
  if (JSON.stringify(updated) !== JSON.stringify(places)) writeNote(dataFolder, updated)
  return places.map(({ etcd: _etcd, zookeeper: _zookeeper, ...place }, i) => ({ ...place, ...opened[i] }))
}

/** Reads the nodes' addresses from the data folder, or picks new ones and notes them there for the next start. */
async function placesOf(options: FullOptions): Promise<readonly LocalPlace[]> {
  const { world, dataFolder, nodes, protocol } = options
  const noted = readNote(dataFolder)
  if (noted === undefined) {
    const cluster = newClusterId('althing', world.random)
    const ports = await freePorts(nodes * 2)
    const places = Array.from({ length: nodes }, (_, i) => ({
      id: i + 1,
      address: `127.0.0.1:${ports[2 * i]}`,
      http: `127.0.0.1:${ports[2 * i + 1]}`,
      cluster,
      ...namedProtocol(protocol),
    }))
    writeNote(dataFolder, places)
    return places
  }
  if (noted.length !== nodes) {
    throw new AlthingError(
      'conflict',
      `${dataFolder} holds a cluster of ${noted.length} nodes, not ${nodes}: use --nodes ${noted.length}, or another folder`,
    )
  }
  // Earlier versions gave all local clusters one id.
  return noted.map((place) => ({ http: '', cluster: 'althing', ...place }))
}
