import { isLoopback } from '../../core/contracts/address.ts'
import { acceptedWeaknesses } from '../../core/block/accepted-weaknesses.ts'
import type { Sample } from '../../blocks/alerts/server/alert-readings.ts'
import { nodeSecrets } from '../../blocks/config/adapters/config-keys.ts'
import { AlertWatch } from '../../blocks/alerts/server/alert-watch.ts'
import { sampleCalls, samplesOfAll } from '../../blocks/alerts/server/cluster-samples.ts'
import { lastRefusedToken } from '../../core/block/refused-tokens.ts'
import { node as nodeRef } from '../../cluster/access/principal.ts'
import { sharedAbortController } from '../../core/base/shared-abort.ts'
import type { RangeReply, RangeRequest, Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import type { ClusterNode } from '../../cluster/node/cluster-node.ts'
import type { Finding } from '../diagnosis/finding.ts'
import { HealthWatch } from '../diagnosis/health-watch.ts'
import { gatewayService } from '../../blocks/gateway/server/gateway-service.ts'
import type { NodeServices } from '../../blocks/discovery/server/node-services.ts'
import { NodeStores } from '../node-stores.ts'
import { HttpListener, type HttpTls } from '../http-listener.ts'
import { CurrentCallersStore, currentCaller } from './access/caller-context.ts'
import { CacheOverview } from '../../blocks/cache/cache-overview.ts'
import { PoolView } from '../../blocks/compute/pool-view.ts'
import { readUnfinished } from '../../blocks/transactions/sagas/unfinished.ts'
import { PolicyOverview } from '../../blocks/resilience/cluster/policy-overview.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { shardsPrefix } from '../../blocks/shards/server/shard-catalog.ts'
import { describeStores } from '../../blocks/shards/operating/describe-stores.ts'
import { topicsPrefix } from '../../blocks/topics/server/log/topic-catalog.ts'
import { reportTopics } from '../../blocks/topics/operating/topic-report.ts'
import { jobsPrefix } from '../../blocks/streams/jobs/job-records.ts'
import { serveStreams } from '../../blocks/streams/operating/serve-streams.ts'
import { QueueOverview } from '../../blocks/queues/queue-overview.ts'
import { readOverview as readActors } from '../../blocks/actors/actor-overview.ts'
import { SessionOverview } from '../../blocks/sessions/session-overview.ts'
import type { BlockGauges } from '../metrics/block-metrics.ts'
import { answersOf, clusterView } from './cluster/cluster-view.ts'
import { ConsoleFiles } from './console-files.ts'
import { ControlClient } from './cluster/control-client.ts'
import { createHttpApp, type HttpAppOptions } from './http-app.ts'
import { HttpAccess, type HttpReach } from './access/http-access.ts'
import { figuresOf } from './live/figures.ts'
import { FiguresHistory } from './live/figures-history.ts'
import { gatewayViews } from '../../blocks/gateway/server/gateway-stats.ts'
import type { HttpContext, ServedNode } from './http-context.ts'
import { LiveFeed } from './live/live-feed.ts'
import { LiveSnapshots } from './live/live-snapshot.ts'
import { LoginSessions } from './access/login-sessions.ts'
import { MemberClients } from './cluster/member-clients.ts'
import { StreamSlots } from './live/stream-slots.ts'

export interface HttpServerOptions {
  readonly world: World
  readonly node: ClusterNode
  readonly clusterId: string
  /** `host:port`; port 0 takes a free one. */
  readonly listen: string
  readonly version: string
  /** `host:port` of the supervisor of a local cluster. */
  readonly control?: string
  /** Default: where the build puts it. */
  readonly consoleFolder?: string
  /** Serves HTTPS. */
  readonly tls?: HttpTls
  /** Serves other machines although access control may be off, and without TLS where `tls` is absent. */
  readonly isHttpInsecure?: boolean
  readonly services?: NodeServices
  metrics(blocks: BlockGauges, accept?: string): ReturnType<HttpContext['metrics']>
  /** Present values of metrics of this node; absent: it judges by no rules of alerts. */
  samples?(names: readonly string[], blocks: BlockGauges): Promise<readonly Sample[]>
  /** Default 10 s. */
  readonly alertsEveryMs?: number
  readonly onRequest?: NonNullable<HttpAppOptions['onRequest']>
}

/** A member that takes longer to say how it is counts as silent. */
const memberTimeoutMs = 800
const blocksTimeoutMs = 900
/** Event streams open at a time. */
const streamsMax = 256
const connectionsMax = 2_048
/** A key of 4 KiB takes 12 KiB when each of its bytes is escaped. */
const headerBytesMax = 32 * 1_024

/** The HTTP face of a node, listening. */
export class HttpServer {
  readonly #listener: HttpListener
  readonly #context: HttpContext

  /** Rejects with `unavailable` when the address is taken. */
  static async start(options: HttpServerOptions): Promise<HttpServer> {
    const context = httpContext(options)
    const app = await createHttpApp(context, {
      version: options.version,
      console: new ConsoleFiles(options.consoleFolder),
      onRequest: options.onRequest,
    })
    const listenerOptions = {
      // The app bounds the time of a body by its route.
      server: { maxHeaderSize: headerBytesMax, headersTimeout: 10_000, requestTimeout: 0 },
      connectionsMax,
      tls: options.tls,
      logger: options.world.logger,
    }
    try {
      return new HttpServer(await HttpListener.start(app.fetch, options.listen, listenerOptions), context)
    } catch (error) {
      await closeContext(context)
      throw error
    }
  }

  private constructor(listener: HttpListener, context: HttpContext) {
    this.#listener = listener
    this.#context = context
  }

  /** `host:port` as bound. */
  get address(): string {
    return this.#listener.address
  }

  /** What endangers the cluster, as this node found when it last looked. */
  get findings(): readonly Finding[] {
    return this.#context.health.findings
  }

  /** Cuts the connections, event streams too. */
  async close(): Promise<void> {
    await this.#listener.close()
    await closeContext(this.#context)
  }
}

/** What the routes work with, for this node. The caller closes it ({@link closeContext}). */
export function httpContext(options: HttpServerOptions): HttpContext {
  const { world, node, clusterId, control } = options
  const nodeStores = new NodeStores(options)
  const { credentials } = nodeStores
  const own = nodeStores.openOwn()
  const stores = nodeStores.forCallers()
  const access = new HttpAccess({
    control: node.access,
    stores,
    logins: new LoginSessions(world, node.id, options.tls !== undefined),
    reach: reachOf(options),
  })
  const members = () => node.members
  const shared = {
    world,
    access,
    members: new MemberClients({ world, clusterId, members, timeoutMs: memberTimeoutMs, credentials }),
    control: control === undefined ? undefined : new ControlClient(control),
  }
  const asked = { ...shared, node: servedNode(node) }
  const history = new FiguresHistory()
  const health = new HealthWatch({
    world,
    ask: async () => {
      const gateways = options.services?.instances(gatewayService) ?? []
      const [cluster, views] = await Promise.all([clusterView(asked), gatewayViews(gateways)])
      history.add(figuresOf(cluster, views))
      return answersOf(cluster)
    },
    accepted: () => acceptedWeaknesses(own, { consistency: 'serializable' }),
  })
  const snapshots = new LiveSnapshots({ ...asked, store: own, health, history, services: options.services })
  return {
    ...shared,
    health,
    history,
    services: options.services,
    node: servedNode(node, access),
    store: new CurrentCallersStore(own.capabilities),
    closeStores: async () => void (await Promise.all([own.close(), stores.close()])),
    live: new LiveFeed(world, async () => JSON.stringify(await snapshots.take())),
    streams: new StreamSlots(streamsMax),
    metrics: async (accept) => options.metrics(await blocksAt(node, own, world), accept),
    alerts: watchAlerts(options, own, shared.members),
  }
}

function watchAlerts(
  { world, node, clusterId, samples, alertsEveryMs }: HttpServerOptions,
  own: Store,
  members: MemberClients,
): AlertWatch | undefined {
  if (samples === undefined) return undefined
  const here = async (names: readonly string[]) => await samples(names, await blocksAt(node, own, world))
  node.operators.register(sampleCalls(here))
  return new AlertWatch({
    store: own,
    world,
    clusterId,
    secrets: nodeSecrets,
    node: node.id,
    leader: () => node.status().leader,
    everyMs: alertsEveryMs,
    samples: (names) => samplesOfAll({ ownId: node.id, members, here }, names),
  })
}

/** Only the leader tells of them, so that sums over all nodes are right. A scrape does not wait for a store that cannot answer. */
async function blocksAt(node: ClusterNode, own: Store, world: World): Promise<BlockGauges> {
  const blobs = node.blobGauges
  if (node.status().role !== 'leader') return { blobs, queues: [], caches: [], policies: [], sessions: [] }
  const [
    queues,
    caches,
    { policies },
    sessions,
    refused,
    compute,
    unfinished,
    topics,
    stages,
    shards,
    actors,
  ] = await Promise.all([
    new QueueOverview(own, world).list({ timeoutMs: blocksTimeoutMs }).catch(() => []),
    new CacheOverview(own, world).list({ timeoutMs: blocksTimeoutMs }).catch(() => []),
    new PolicyOverview(own, world).read({ timeoutMs: blocksTimeoutMs }).catch(() => ({ policies: [] })),
    new SessionOverview(own).list({ timeoutMs: blocksTimeoutMs }).catch(() => []),
    lastRefusedToken(own, { timeoutMs: blocksTimeoutMs }).catch(() => undefined),
    PoolView.read(own, world, { timeoutMs: blocksTimeoutMs })
      .then((view) => view.status(0))
      .catch(() => undefined),
    readUnfinished(own, 0, { timeoutMs: blocksTimeoutMs }).catch(() => undefined),
    topicsAt(node, own, world).catch(() => undefined),
    stagesAt(node, own, world).catch(() => undefined),
    shardsAt(node, own, world).catch(() => undefined),
    readActors(own, { timeoutMs: blocksTimeoutMs }).catch(() => undefined),
  ])
  return {
    transactions: unfinished?.counts,
    compute,
    queues,
    topics,
    stages,
    shards,
    blobs,
    caches,
    policies,
    sessions,
    actors,
    tokenRefusedMs: refused?.atMs,
  }
}

async function topicsAt(node: ClusterNode, store: Store, world: World): Promise<BlockGauges['topics']> {
  if (node.host.model.range({ ...prefixRange(topicsPrefix), countOnly: true }).count === 0) return []
  const log = await store.openLog?.()
  if (log === undefined) return []
  // A silent partition uses up a whole call, and the others are still worth telling.
  const limit = sharedAbortController()
  const timer = world.timers.after(2 * blocksTimeoutMs, () => limit.abort())
  try {
    return await reportTopics({ store, world, log }, { timeoutMs: blocksTimeoutMs / 2, signal: limit.signal })
  } finally {
    timer.cancel()
    await log.close()
  }
}

async function shardsAt(node: ClusterNode, store: Store, world: World): Promise<BlockGauges['shards']> {
  if (node.host.model.range({ ...prefixRange(shardsPrefix), countOnly: true }).count === 0) return []
  const admin = await store.openShards?.()
  if (admin === undefined) return []
  // Copies that have not answered by then are told as unknown.
  const limit = sharedAbortController()
  const timer = world.timers.after(blocksTimeoutMs, () => limit.abort())
  try {
    return await describeStores(admin, { signal: limit.signal })
  } finally {
    timer.cancel()
    await admin.close()
  }
}

async function stagesAt(node: ClusterNode, store: Store, world: World): Promise<BlockGauges['stages']> {
  if (node.host.model.range({ ...prefixRange(jobsPrefix), countOnly: true }).count === 0) return []
  const call = { timeoutMs: blocksTimeoutMs / 2 }
  return await serveStreams({ store, world }, async (streams) => {
    const jobs = (await streams.list(call)).map(async ({ name: job }) => {
      const { stages = [] } = (await streams.describe(job, call).catch(() => undefined)) ?? {}
      return stages.map((stage) => ({ job, stage: stage.name, ...stage.totals }))
    })
    return (await Promise.all(jobs)).flat()
  })
}

export async function closeContext(context: HttpContext): Promise<void> {
  context.live.close()
  context.health.close()
  await context.alerts?.close()
  context.members.close()
  await context.closeStores()
}

function reachOf({ listen, isHttpInsecure = false }: HttpServerOptions): HttpReach {
  if (isLoopback(listen)) return 'local'
  return isHttpInsecure ? 'open' : 'protected'
}

/** The part of a node that its API uses. With `access` its copy is read as the caller may read it. */
export function servedNode(node: ClusterNode, access?: HttpAccess): ServedNode {
  return {
    status: () => node.status(),
    failure: () => node.host.group.failure,
    rangeHere: (request: RangeRequest) =>
      new Promise<RangeReply>((resolve, reject) => {
        const { principal } = access === undefined ? { principal: nodeRef } : currentCaller()
        const range = access === undefined ? request : access.authorizeOwnRead(principal, request)
        node.assertServing()
        node.host.range(range, 'serializable', (error, reply) => {
          if (reply === undefined) reject(error)
          else resolve(reply)
        })
      }),
    operate: (name, argument) => {
      const who = access?.control.principal(currentCaller().principal).name ?? ''
      return node.operators.call([name, argument], { name: who === '' ? 'http' : who, remoteAddress: 'http' })
    },
  }
}
