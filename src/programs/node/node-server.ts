// Assembles a node process: the cluster member, the blocks' background services, the endpoints and the HTTP server.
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
import { MetricsObserver } from '../metrics/metrics-observer.ts'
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
  /** `host:port` of the HTTP API and the console. Default: none. */
  readonly http?: string
  /** `host:port` of the supervisor of a local cluster, for the fault panel. Default: none. */
  readonly control?: string
  /** The console's files. Default: where the build puts them. */
  readonly consoleFolder?: string
  readonly raft?: Partial<Omit<RaftOptions, 'id' | 'leaseDriftMax'>>
  /** Enables reads under a lease; see `RaftOptions`. It must be the same on all nodes. */
  readonly leaseDriftMax?: number
  /** Secures the connections of nodes and clients. Required to listen on other than loopback addresses. */
  readonly tls?: TlsOptions
  /** The certificate of the HTTP API. Default: that of `tls`, if it has one. */
  readonly httpTls?: HttpTls
  /** Serves HTTP to other machines without TLS or access control, behind a proxy that provides both. */
  readonly isHttpInsecure?: boolean
  /** The token that HTTP callers must present while access control is off. Default: none. */
  readonly consoleToken?: string | undefined
  /** `host:port` of the DNS server for services, over UDP and TCP. Default: none. */
  readonly dns?: string
  /** Serves DNS to other machines, although it has no encryption or authentication. */
  readonly isDnsInsecure?: boolean
  /** The addresses of the etcd and ZooKeeper APIs. Default: none. */
  readonly endpoints?: EndpointAddresses
  /** The endpoints' certificate. Default: that of `tls`, whose rules for client certificates apply either way. */
  readonly endpointTls?: HttpTls
  /** Lets the endpoints serve other machines without a certificate, and while access control is off. */
  readonly isEndpointInsecure?: boolean
  /** The health checks of services that this node may run. Default: `'network'`. */
  readonly checks?: NodeChecks
  /** How often the leader evaluates alert rules. Default: 10 s. */
  readonly alertsEveryMs?: number
  /** The limits for each caller. Default: none. */
  readonly rateLimits?: RateLimitOptions
  /** Gets the progress of a slow start. Default: it is logged. */
  readonly onRecovery?: (progress: string) => void
  /** With `tls`, this world must secure its connections with the same settings. */
  readonly world?: World
}

/** How often each group's leader compares its replicas. */
const replicaCheckMs = 3_600_000

/** A running node. Its addresses are `host:port`, as bound. */
export interface NodeServer {
  readonly node: ClusterNode
  readonly world: World
  readonly httpAddress: string | undefined
  readonly dnsAddress: string | undefined
  readonly endpointAddresses: EndpointAddresses
  /** Idempotent. */
  close(): Promise<void>
}

/** Starts a node. It rejects if an option, the folder or an address is unusable, and then leaves nothing open. */
export async function startNodeServer(options: NodeServerOptions): Promise<NodeServer> {
  refuseOlderSetting()
  assertNotExposed(options)
  const plugins = await loadPlugins<BackgroundPlugin>(declared('background'))
  const { tls, clusterId } = options
  const baseWorld = options.world ?? createNodeWorld({ dataFolder: options.dataFolder, tls })
  const certificates = certificatesOf(options, baseWorld)
  const vitals = new Vitals(onTicks(baseWorld), new NodeLoopDelayMeter(), certificates, processorUse())
  let http: HttpServer | undefined
  const findings = (): readonly Finding[] => http?.findings ?? []
  const metrics: NodeMetrics = new NodeMetrics({
    labels: { cluster: clusterId, node: String(options.id) },
    version,
    gauges: () => node.status(),
    findings,
    loopDelay: () => vitals.loopDelay(),
  })
  const preparedServices = plugins.map((prepare) => prepare(options, baseWorld, metrics))
  const { world, recovery } = observe(options, baseWorld, vitals, metrics, preparedServices)
  const endProbes = answerProbes(world.timers, recovery, options.http, httpTlsOf(options))
  const readVitals = (): NodeVitals => ({ ...vitals.read(), heap: heapUse(), recovery: recovery.progress })
  // Preloads the HTTP server's code while the node reads its data.
  if (options.http !== undefined) void Promise.all([import('../http/http-server.ts'), loadBlockMetrics()])
  let node: ClusterNode
  let endpoints: NodeEndpoints | undefined
  const endpointStatus = () => (hasEndpoints(options) ? endpoints?.status : [])
  try {
    node = await openNode(options, world, metrics, readVitals, endpointStatus)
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
    for (const each of preparedServices) services.push(await each.start(node, world, stores))
    endpoints = await openEndpoints(options, node, world, metrics)
    http = await serveHttp(options, node, world, metrics, services)
  } catch (error) {
    vitals.close()
    await endpoints?.close()
    for (const service of services.toReversed()) await service.close()
    await node.close()
    throw error
  }
  node.operators.register({ 'node.health': async () => findings() as unknown as Plain })
  for (const service of services) service.started?.()
  metrics.operations.start(world.clock)
  vitals.started()
  return runningServer({ node, world, vitals, http, endpoints, services, metrics })
}

/** Wraps the world's disk and logger, to feed the metrics and the progress of recovery. */
function observe(
  options: NodeServerOptions,
  baseWorld: World,
  vitals: Vitals,
  metrics: NodeMetrics,
  prepared: readonly PreparedService[],
): { world: World; recovery: Recovery } {
  const logger = prepared.reduce((inner, each) => each.wrapLogger?.(inner) ?? inner, baseWorld.logger)
  const log = (progress: string): void => logger.log('info', recoveringMessage, { progress })
  const recovery = new Recovery(baseWorld, options.onRecovery ?? log)
  const disk = measureDisk(baseWorld, {
    synced: (seconds, waitMs) => {
      for (const each of prepared) each.synced?.(seconds * 1_000)
      vitals.synced(seconds, waitMs)
      metrics.syncSeconds.observe(seconds)
    },
    transferred: (bytes) => recovery.transferred(bytes),
  })
  return { world: { ...baseWorld, disk, logger, onProgress: () => recovery.stepped() }, recovery }
}

function assertNotExposed(options: NodeServerOptions): void {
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
    addresses: { ...options.endpoints },
    isSecured: options.tls !== undefined,
    hasTls: endpointTlsOf(options) !== undefined,
    isInsecure: options.isEndpointInsecure ?? false,
  })
}

function hasEndpoints({ endpoints = {} }: NodeServerOptions): boolean {
  return Object.values(endpoints).some((address) => address !== undefined)
}

async function openEndpoints(
  options: NodeServerOptions,
  node: ClusterNode,
  world: World,
  metrics: NodeMetrics,
): Promise<NodeEndpoints | undefined> {
  if (!hasEndpoints(options)) return undefined
  const { endpoints = {}, clusterId, isEndpointInsecure: isInsecure } = options
  const { NodeEndpoints } = await import('../../interop/endpoints/node-endpoints.ts')
  const { takeBackup } = await import('../backup/take-backup.ts')
  const host = { world, node, clusterId, meter: metrics.endpoints, takeBackup, isInsecure }
  return await NodeEndpoints.start({ ...host, tls: endpointTlsOf(options) }, endpoints)
}

function certificatesOf(
  { tls, httpTls, endpointTls }: NodeServerOptions,
  { clock }: World,
): () => CertificateVitals {
  const files = tls === undefined || isSecretTls(tls) ? [] : [tls.caFile, tls.certFile]
  return certificateEnds(clock, [...files, httpTls?.certFile, endpointTls?.certFile])
}

function openNode(
  options: NodeServerOptions,
  world: World,
  metrics: NodeMetrics,
  vitals: () => NodeVitals,
  endpoints: () => readonly EndpointStatus[] | undefined,
): Promise<ClusterNode> {
  const { id, members, clusterId, protocol, keys, listen, join, region, zone, delays } = options
  const { store, keepRevisions, snapshotEntries, lingerMs } = options
  const membership = { id, members, clusterId, protocol, keys, listen, join, region, zone, delays }
  const storage = { directory: storeDirectory, store, keepRevisions, snapshotEntries, lingerMs }
  return openClusterNode({
    ...membership,
    ...storage,
    world,
    version,
    observer: new MetricsObserver(world.clock, metrics),
    vitals,
    replicaCheckMs,
    access: { derivation: new NodeKeyDerivation(), auditLog: 'audit.log', rateLimits: options.rateLimits },
    httpAddress: options.http,
    doors: endpoints,
    raft: { ...options.raft, leaseDriftMax: options.leaseDriftMax },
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
  readonly endpoints: NodeEndpoints | undefined
  readonly services: readonly BackgroundService[]
  readonly metrics: NodeMetrics
}

function runningServer(parts: RunningParts): NodeServer {
  const { node, world, vitals, http, endpoints, services, metrics } = parts
  const close = async (): Promise<void> => {
    metrics.operations.stop()
    await endpoints?.close()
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
    endpointAddresses: endpoints?.addresses ?? {},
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
  const files = httpTlsOf({ ...options, httpTls: endpointTls })
  if (files === undefined || tls === undefined || isSecretTls(tls)) return files
  return { ...files, caFile: tls.caFile, clientCertificates: tls.clientCertificates }
}
