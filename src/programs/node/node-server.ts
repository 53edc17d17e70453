import { onTicks } from '../../core/contracts/beat.ts'
import type { RateLimitOptions } from '../../cluster/access/rate-limits.ts'
import type { NodeLocation } from '../../core/contracts/location.ts'
import type { World } from '../../core/contracts/world.ts'
import type { ClusterNodeOptions } from '../../cluster/node/cluster-node-options.ts'
import type { ClusterNode } from '../../cluster/node/cluster-node.ts'
import type { EndpointStatus, NodeVitals } from '../../cluster/node/node-status.ts'
import type { Plain } from '../../cluster/operating/operator-calls.ts'
import type { RaftOptions } from '../../protocols/raft/types.ts'
import { processorUse } from '../../world/processor-use.ts'
import { measureDisk } from '../metrics/measured-disk.ts'
import { NodeMetrics } from '../metrics/node-metrics.ts'
import { heapUse } from '../../world/heap-limit.ts'
import { NodeLoopDelayMeter } from '../../world/loop-delay.ts'
import { NodeKeyDerivation } from '../../world/key-derivation.ts'
import { createNodeWorld } from '../../world/node-world.ts'
import { isSecretTls, type TlsOptions } from '../../world/tls-options.ts'
import { type CertificateVitals, certificateEnds } from './certificate-ends.ts'
import { storeDirectory } from '../../engines/open/data-folder.ts'
import type { Finding } from '../../server/diagnosis/finding.ts'
import { assertEndpointsMayListen, assertMayListen } from './exposure.ts'
import { refuseOlderSetting } from '../../core/contracts/retired-setting.ts'
import type { EndpointTls } from '../../interop/endpoints/endpoint-listener.ts'
import type { NodeEndpoints } from '../../interop/endpoints/node-endpoints.ts'
import type { HttpTls } from '../../server/http-listener.ts'
import type { HttpServer } from '../http/http-server.ts'
import { metricsObserver } from '../metrics/metrics-observer.ts'
import { answerProbes } from './recovery-probes.ts'
import { Recovery, recoveringMessage } from './recovery.ts'
import { Vitals } from './vitals.ts'
import { version } from '../../core/base/version.ts'
import { openClusterNode } from '../../blocks/open-node.ts'
import { declared } from '../../blocks/declared.ts'
import type {
  BackgroundPlugin,
  BackgroundService,
  NodeChecks,
  PreparedService,
} from '../../server/background-plugin.ts'
import { loadBlockMetrics, loadPlugins } from '../load-plugins.ts'
import type { EndpointAddresses } from '../../server/cluster-note.ts'
import { NodeStores } from '../../server/node-stores.ts'
import { declaredAdapters } from '../../blocks/declared-adapters.ts'

export interface NodeServerOptions
  extends NodeLocation,
    Pick<ClusterNodeOptions, 'id' | 'members' | 'join' | 'clusterId' | 'protocol' | 'keys' | 'listen'>,
    Pick<ClusterNodeOptions, 'delays' | 'store' | 'keepRevisions' | 'snapshotEntries' | 'lingerMs'> {
  /** Folder of this node's log and snapshots. */
  readonly dataFolder: string
  /** `host:port` of the HTTP API and the console; absent: none. */
  readonly http?: string
  /** `host:port` of the supervisor of a local cluster, for the fault panel; absent: there is none. */
  readonly control?: string
  /** Files of the console; default: where the build puts them. */
  readonly consoleFolder?: string
  readonly raft?: Partial<Omit<RaftOptions, 'id' | 'leaseDriftMax'>>
  /** Reads under a lease; see `RaftOptions`. The same on all nodes. */
  readonly leaseDriftMax?: number
  /** How connections between nodes, and of clients, are secured. Needed to listen elsewhere than on this machine's own addresses. */
  readonly tls?: TlsOptions
  /** Certificate of the HTTP face (default: that of `tls`, where it has one). */
  readonly httpTls?: HttpTls
  /** Serves HTTP to other machines without TLS, and without access control: behind a proxy that looks after both. */
  readonly isHttpInsecure?: boolean
  /** HTTP callers must present it while access control is off. Absent: they need nothing. */
  readonly consoleToken?: string | undefined
  /** `host:port` at which services are found over DNS (UDP and TCP); absent: they are not. */
  readonly dns?: string
  /** Serves DNS to other machines: it has no encryption, and knows no callers. */
  readonly isDnsInsecure?: boolean
  /** Where the node speaks the protocols of etcd and ZooKeeper (default: nowhere). */
  readonly doors?: EndpointAddresses
  /** Certificate of the doors (default: that of `tls`, where it has one). The rules of `tls` for clients' certificates hold at the doors too. */
  readonly endpointTls?: HttpTls
  /** The doors serve other machines while access control is off, and need no certificate. */
  readonly isEndpointInsecure?: boolean
  /** Default `'network'`. */
  readonly checks?: NodeChecks
  /** How often the copies of each group are compared, by the node that leads it (default: an hour; 0: only when asked). */
  readonly replicaCheckMs?: number
  /** How often the leader judges by the rules of alerts (default 10 s). */
  readonly alertsEveryMs?: number
  /** For each caller (default: none). */
  readonly rateLimits?: RateLimitOptions
  /** Told how far a slow start has come (default: the log is). */
  readonly onRecovery?: (progress: string) => void
  /** With `tls` it must secure its connections by the same. */
  readonly world?: World
}

const replicaCheckMsDefault = 3_600_000

/** One node as a server: the member of the cluster, and its HTTP face. */
export interface NodeServer {
  readonly node: ClusterNode
  readonly world: World
  /** `host:port`, as bound. */
  readonly httpAddress: string | undefined
  /** `host:port`, as bound. */
  readonly dnsAddress: string | undefined
  /** As bound. */
  readonly endpointAddresses: EndpointAddresses
  /** Idempotent. */
  close(): Promise<void>
}

/** Rejects before it has taken any part when an option, the folder or an address is not usable. */
export async function startNodeServer(options: NodeServerOptions): Promise<NodeServer> {
  refuseOlderSetting()
  assertReach(options)
  const plugins = await loadPlugins<BackgroundPlugin>(declared('background'))
  const { tls, clusterId } = options
  const given = options.world ?? createNodeWorld({ dataFolder: options.dataFolder, tls })
  const vitals = new Vitals(
    onTicks(given),
    new NodeLoopDelayMeter(),
    certificatesOf(options, given),
    processorUse(),
  )
  let http: HttpServer | undefined
  const found = (): readonly Finding[] => http?.findings ?? []
  const metrics: NodeMetrics = new NodeMetrics({
    labels: { cluster: clusterId, node: String(options.id) },
    version,
    gauges: () => node.status(),
    findings: found,
    loopDelay: () => vitals.loopDelay(),
  })
  const prepared = plugins.map((prepare) => prepare(options, given, metrics))
  const { world, recovery } = observe(options, given, vitals, metrics, prepared)
  const endProbes = answerProbes(world.timers, recovery, options.http, httpTlsOf(options))
  const read = (): NodeVitals => ({ ...vitals.read(), heap: heapUse(), recovery: recovery.progress })
  // It loads while the disks work.
  if (options.http !== undefined) void Promise.all([import('../http/http-server.ts'), loadBlockMetrics()])
  let node: ClusterNode
  let doors: NodeEndpoints | undefined
  try {
    node = await openNode(options, world, metrics, read, () => (hasEndpoints(options) ? doors?.status : []))
  } catch (error) {
    vitals.close()
    recovery.close()
    throw error
  } finally {
    await endProbes()
  }
  recovery.opened(() => node.status())
  void node.closed.then(() => recovery.close())
  const services: BackgroundService[] = []
  try {
    const stores = new NodeStores({ world, node, clusterId }, declaredAdapters())
    for (const each of prepared) services.push(await each.start(node, world, stores))
    doors = await openEndpoints(options, node, world, metrics)
    http = await serveHttp(options, node, world, metrics, services)
  } catch (error) {
    vitals.close()
    await doors?.close()
    for (const service of services.toReversed()) await service.close()
    await node.close()
    throw error
  }
  node.operators.register({ 'node.health': async () => found() as unknown as Plain })
  for (const service of services) service.started?.()
  metrics.operations.start(world.clock)
  vitals.started()
  return runningServer({ node, world, vitals, http, doors, services, metrics })
}

/** The world with its disk, its log and its long work observed. */
function observe(
  options: NodeServerOptions,
  given: World,
  vitals: Vitals,
  metrics: NodeMetrics,
  prepared: readonly PreparedService[],
): { world: World; recovery: Recovery } {
  const logger = prepared.reduce((inner, each) => each.wrapLogger?.(inner) ?? inner, given.logger)
  const log = (progress: string): void => logger.log('info', recoveringMessage, { progress })
  const recovery = new Recovery(given, options.onRecovery ?? log)
  const disk = measureDisk(given, {
    synced: (seconds, waitMs) => {
      for (const each of prepared) each.synced?.(seconds * 1_000)
      vitals.synced(seconds, waitMs)
      metrics.syncSeconds.observe(seconds)
    },
    transferred: (bytes) => recovery.transferred(bytes),
  })
  return { world: { ...given, disk, logger, onProgress: () => recovery.stepped() }, recovery }
}

function assertReach(options: NodeServerOptions): void {
  assertMayListen({
    listen: options.listen ?? options.members.find(({ id }) => id === options.id)?.address,
    http: options.http,
    isSecured: options.tls !== undefined,
    hasHttpTls: httpTlsOf(options) !== undefined,
    isHttpInsecure: options.isHttpInsecure ?? false,
    dns: options.dns,
    isDnsInsecure: options.isDnsInsecure ?? false,
  })
  assertEndpointsMayListen({
    addresses: { ...options.doors },
    isSecured: options.tls !== undefined,
    hasTls: endpointTlsOf(options) !== undefined,
    isInsecure: options.isEndpointInsecure ?? false,
  })
}

function hasEndpoints({ doors = {} }: NodeServerOptions): boolean {
  return Object.values(doors).some((address) => address !== undefined)
}

async function openEndpoints(
  options: NodeServerOptions,
  node: ClusterNode,
  world: World,
  metrics: NodeMetrics,
): Promise<NodeEndpoints | undefined> {
  if (!hasEndpoints(options)) return undefined
  const { doors = {}, clusterId, isEndpointInsecure: isInsecure } = options
  const { NodeEndpoints } = await import('../../interop/endpoints/node-endpoints.ts')
  const { takeBackup } = await import('../backup/take-backup.ts')
  const host = { world, node, clusterId, meter: metrics.doors, takeBackup, isInsecure }
  return await NodeEndpoints.start({ ...host, tls: endpointTlsOf(options) }, doors)
}

function certificatesOf(
  { tls, httpTls, endpointTls }: NodeServerOptions,
  { clock }: World,
): () => CertificateVitals {
  const own = tls === undefined || isSecretTls(tls) ? [] : [tls.caFile, tls.certFile]
  return certificateEnds(clock, [...own, httpTls?.certFile, endpointTls?.certFile])
}

function openNode(
  options: NodeServerOptions,
  world: World,
  metrics: NodeMetrics,
  vitals: () => NodeVitals,
  doors: () => readonly EndpointStatus[] | undefined,
): Promise<ClusterNode> {
  const { id, members, clusterId, listen, http, raft, leaseDriftMax, store, join } = options
  const { keepRevisions, snapshotEntries, region, zone, delays, protocol, keys } = options
  return openClusterNode({
    world,
    id,
    members,
    clusterId,
    protocol,
    keys,
    directory: storeDirectory,
    version,
    observer: metricsObserver(world.clock, metrics),
    vitals,
    replicaCheckMs: options.replicaCheckMs ?? replicaCheckMsDefault,
    access: { derivation: new NodeKeyDerivation(), auditLog: 'audit.log', rateLimits: options.rateLimits },
    listen,
    httpAddress: http,
    doors,
    raft: { ...raft, leaseDriftMax },
    store,
    keepRevisions,
    snapshotEntries,
    lingerMs: options.lingerMs,
    join,
    region,
    zone,
    delays,
  })
}

async function serveHttp(
  options: NodeServerOptions,
  node: ClusterNode,
  world: World,
  metrics: NodeMetrics,
  services: readonly BackgroundService[],
): Promise<HttpServer | undefined> {
  const { http, clusterId, control, consoleFolder, isHttpInsecure, consoleToken } = options
  const httpTls = httpTlsOf(options)
  if (http === undefined) return undefined
  const { HttpServer } = await import('../http/http-server.ts')
  metrics.addBlocks(await loadBlockMetrics())
  return await HttpServer.start({
    world,
    node,
    clusterId,
    listen: http,
    version,
    services,
    metrics: (blocks, accept) => metrics.text(blocks, accept),
    samples: (names, blocks) => metrics.samples(names, blocks),
    alertsEveryMs: options.alertsEveryMs,
    onRequest: (route, method, status, seconds) => metrics.requestAnswered(route, method, status, seconds),
    tls: httpTls,
    isHttpInsecure,
    consoleToken,
    control,
    consoleFolder,
  })
}

interface RunningParts {
  readonly node: ClusterNode
  readonly world: World
  readonly vitals: Vitals
  readonly http: HttpServer | undefined
  readonly doors: NodeEndpoints | undefined
  readonly services: readonly BackgroundService[]
  readonly metrics: NodeMetrics
}

function runningServer({ node, world, vitals, http, doors, services, metrics }: RunningParts): NodeServer {
  const close = async (): Promise<void> => {
    metrics.operations.stop()
    await doors?.close()
    await http?.close()
    for (const service of services.toReversed()) await service.close()
    await node.close()
    vitals.close()
  }
  let closing: Promise<void> | undefined
  return {
    node,
    world,
    httpAddress: http?.address,
    dnsAddress: services.find(({ dnsAddress }) => dnsAddress !== undefined)?.dnsAddress,
    endpointAddresses: doors?.addresses ?? {},
    close: () => (closing ??= close()),
  }
}

export function httpTlsOf({ tls, httpTls }: NodeServerOptions): HttpTls | undefined {
  if (httpTls !== undefined || tls === undefined || isSecretTls(tls)) return httpTls
  const { certFile, keyFile } = tls
  return certFile === undefined || keyFile === undefined ? undefined : { certFile, keyFile }
}

function endpointTlsOf(options: NodeServerOptions): EndpointTls | undefined {
  const { tls, endpointTls } = options
  const own = httpTlsOf({ ...options, httpTls: endpointTls })
  if (own === undefined || tls === undefined || isSecretTls(tls)) return own
  return { ...own, caFile: tls.caFile, clientCertificates: tls.clientCertificates }
}
