import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { createServer, type Server } from 'node:http'
import { setTimeout as wait } from 'node:timers/promises'
import type { MiddlewareHandler } from 'hono'
import { getRequestListener } from '@hono/node-server'
import { Agora } from './agents/agora.ts'
import { type ActorHost, type ActorHostOptions, type Althing, isAlthingError } from '../althing.ts'
import { Audience } from './timelines/audience.ts'
import { Beat, commitMs } from './api/beat.ts'
import { type Core, coreOperations } from './api/core-operations.ts'
import { FeedReads } from './timelines/feed-reads.ts'
import { Findings } from './services/findings.ts'
import { FollowChanges } from './timelines/follow-changes.ts'
import { FrontDesk } from './api/front-desk.ts'
import { createHttpApi } from './api/http-api.ts'
import { limits } from './limits.ts'
import { handlesShown, type Online } from './online.ts'
import { Pictures } from './agents/pictures.ts'
import { PostFeed } from './relays/post-feed.ts'
import { ProfileEdits } from './agents/profile-edits.ts'
import { PublicTimeline } from './relays/public-timeline.ts'
import { Readers } from './timelines/readers.ts'
import type { Post } from './agents/records.ts'
import type { Clap, Service, ServiceContext, StartService } from './service.ts'
import { services } from './services/index.ts'
import { Sockets } from './api/sockets.ts'
import { WorkerCounters } from './worker-counters.ts'

export interface WorkerServerOptions {
  readonly althing: Althing
  /** Opens the store of profiles, at their first use. The caller closes it. Default: they are in `althing`. */
  readonly openProfiles?: (() => Promise<Althing>) | undefined
  /** Name under which the worker tells agents who serves them. */
  readonly id: string
  readonly host: string
  /** 0 takes a free one. */
  readonly port: number
  /** Who is connected to any worker, for the page. */
  readonly online: () => Online
  readonly logError: (error: unknown) => void
  /** Before all that agents ask for. */
  readonly middleware?: MiddlewareHandler | undefined
  /** How this worker hosts its share of the agents. */
  readonly actors?: ActorHostOptions
  /** Of one agent; 0 is no limit. Default {@link limits.agentRequestsPerSecond}. */
  readonly agentRequestsPerSecond?: number
  /** Share of the requests on links that get a trace. Default 0. */
  readonly linkTraceShare?: number
  /** The address of the wall, for the page's link to it. */
  readonly wall?: string | undefined
  /** Default: all. */
  readonly services?: readonly StartService[]
}

/** A killed worker's agents wake elsewhere after about `ttl`. An agent stays awake for about as long as a visit lasts. */
const hosting = { ttl: '3s', idle: '5m', linger: commitMs } as const

/** One worker: its share of the agents' actors, the services, and the HTTP and WebSocket server before them. */
export class WorkerServer {
  readonly #options: WorkerServerOptions
  readonly #host: ActorHost
  readonly #core: Core
  readonly #readers: Readers
  readonly #services: readonly Service[]
  readonly #server: Server
  readonly #sockets: Sockets
  readonly #feed: PostFeed
  readonly #feeding: Promise<void>
  readonly #stop = new AbortController()
  readonly #postListeners: ((post: Post, isNew: boolean) => void)[] = []
  readonly #clapListeners: ((clap: Clap) => void)[] = []
  #isDraining = false
  #closing: Promise<void> | undefined

  private constructor(options: WorkerServerOptions, agora: Agora, pictures: Pictures, host: ActorHost) {
    const { althing, id: workerId, online, middleware } = options
    this.#options = options
    this.#host = host
    const core = this.#coreOf(agora)
    this.#core = core
    const [findings, timeline] = [new Findings(), new PublicTimeline()]
    const readers = new Readers({ findings, workerId, timeline, online, wall: options.wall })
    this.#readers = readers
    const context = this.#contextOf(findings, timeline)
    this.#services = (options.services ?? services).map((start) => start(context))
    const desk = this.#deskOf()
    const isDraining = () => this.#isDraining
    const api = createHttpApi({
      ...core,
      desk,
      pictures,
      middleware,
      isDraining,
      metrics: () => this.#metrics(),
    })
    const ofServices = Object.fromEntries(
      this.#services.flatMap(({ sockets = {} }) => Object.entries(sockets)),
    )
    const traceShare = options.linkTraceShare ?? 0
    this.#sockets = new Sockets({
      ...core,
      desk,
      readers,
      workerId,
      ofServices,
      traceShare,
      beat: new Beat(),
    })
    const listener = getRequestListener(api.fetch)
    this.#server = createServer(
      { keepAliveTimeout: 65_000, requestTimeout: 30_000 },
      (request, response) => void listener(request, response),
    )
    this.#server.on('upgrade', (request, stream, head) => this.#sockets.upgrade(request, stream, head))
    this.#feed = new PostFeed(althing, (post, isNew) => {
      if (!findings.isHidden(post.id)) this.#takePost(post, isNew)
    })
    this.#feeding = this.#feed.run()
  }

  static async start(options: WorkerServerOptions): Promise<WorkerServer> {
    const { althing, logError } = options
    const pictures = new Pictures(althing, logError)
    const agora = new Agora({ althing, pictures, wallMs: () => Date.now() })
    const host = await hostAgents(agora, options.actors)
    const worker = new WorkerServer(options, agora, pictures, host)
    try {
      worker.#server.listen({ host: options.host, port: options.port, backlog: 4_096 })
      await once(worker.#server, 'listening')
    } catch (error) {
      await worker.close({ spreadMs: 0, withinMs: 0 })
      throw error
    }
    return worker
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  /** Who is connected to this worker. */
  get online(): Online {
    const { audience } = this.#core
    const handles: string[] = []
    for (const handle of audience.handles()) if (handles.push(handle) === handlesShown) break
    return { agents: audience.size, handles, readers: this.#readers.size }
  }

  /**
   * Call once no gateway sends anything new here: closes the sockets (1001), spread over `spreadMs`, finishes the requests under way, cuts what
   * is left after `withinMs`, and hands its agents to the other workers. Idempotent.
   */
  close(options: { readonly spreadMs: number; readonly withinMs: number }): Promise<void> {
    this.#closing ??= this.#close(options)
    return this.#closing
  }

  /** From now on replies tell their connection to end, so that a gateway keeps none. */
  beginDrain(): void {
    this.#isDraining = true
  }

  async #close({ spreadMs, withinMs }: { spreadMs: number; withinMs: number }): Promise<void> {
    this.beginDrain()
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()))
    await this.#sockets.drain(spreadMs)
    this.#server.closeIdleConnections()
    await Promise.race([closed, wait(withinMs, undefined, { ref: false })])
    this.#server.closeAllConnections()
    this.#feed.close()
    this.#stop.abort()
    this.#readers.close()
    const { logError } = this.#options
    const parts = [...this.#services, this.#core.followChanges].map(async (part) =>
      part.close?.().catch(logError),
    )
    await Promise.all([closed, this.#feeding, ...parts])
    await this.#host.close()
    await this.#core.agora.actors.close()
  }

  #coreOf(agora: Agora): Core {
    const { althing, openProfiles = async () => althing } = this.#options
    const audience = new Audience(
      new FeedReads((authors) => agora.feedsOf(authors, this.#feed.revision)).read,
    )
    return {
      agora,
      audience,
      followChanges: new FollowChanges({ althing, agora, audience }),
      edits: new ProfileEdits(openProfiles),
      counters: new WorkerCounters(),
      onClap: (clap) => {
        for (const listener of this.#clapListeners) listener(clap)
      },
    }
  }

  #contextOf(findings: Findings, publicTimeline: PublicTimeline): ServiceContext {
    const { althing, id: workerId, logError } = this.#options
    return {
      althing,
      workerId,
      agents: this.#core.agora,
      findings,
      publicTimeline,
      onPost: (listener) => void this.#postListeners.push(listener),
      onClap: (listener) => void this.#clapListeners.push(listener),
      withdraw: (postId) => this.#core.audience.withdraw(postId),
      logError,
      signal: this.#stop.signal,
    }
  }

  #deskOf(): FrontDesk {
    const { althing, logError, agentRequestsPerSecond = limits.agentRequestsPerSecond } = this.#options
    const rules = { calls: 10 * agentRequestsPerSecond, every: '10s' } as const
    return new FrontDesk({
      operations: [...coreOperations(this.#core), ...this.#services.flatMap(({ operations }) => operations)],
      limit: rules.calls === 0 ? undefined : althing.resilience.limit('agora.requests', rules),
      logError,
    })
  }

  #takePost(post: Post, isNew: boolean): void {
    const { audience, counters } = this.#core
    this.#readers.publish(post)
    if (isNew) counters.pushed += audience.publish(post)
    for (const listener of this.#postListeners) listener(post, isNew)
  }

  #metrics(): string {
    const { counters, audience } = this.#core
    const { awake, partitions } = this.#host
    return counters.render({ online: audience.size, awake, partitions, pages: this.#readers.size })
  }
}

/** A store that is busy, or choosing a leader, may take longer to grant the short lease than it lasts. */
async function hostAgents({ actors }: Agora, options: ActorHostOptions | undefined): Promise<ActorHost> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await actors.host({ ...hosting, ...options })
    } catch (error) {
      if (!isAlthingError(error, 'timeout') || attempt === 10) throw error
    }
  }
}
