import type { IncomingMessage } from 'node:http'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { Althing } from '../../blocks/althing.ts'
import { fastifyMiddlewareOf } from '../fastify/fastify-plugin.ts'
import { nodeMiddlewareOf } from '../node-middleware.ts'
import { drainMs, middlewareOptionNames, type MiddlewareOptions, RequestGuard } from '../request-guard.ts'
import { deferDisconnect } from '../shutdown/defer-disconnect.ts'
import { outageFilter } from './outage-filter.ts'

export interface AlthingModuleOptions extends MiddlewareOptions<IncomingMessage> {
  /** Whether this instance runs `@Process`, `@Cron` and `@WorkflowMethod` methods. Default true. */
  readonly workers?: boolean
}

/** The parts of NestJS's `HttpAdapterHost` that we use. */
interface AdapterHost {
  readonly httpAdapter?: { getType(): string; getInstance(): unknown; use(middleware: unknown): unknown }
  readonly init$?: { subscribe(listener: () => void): unknown }
}

interface Workers {
  start(): Promise<void>
  stop(withinMs: number): Promise<void>
}

/** Connects one Althing instance to one NestJS app: its middleware, its workers and its shutdown. */
export class NestRoot {
  readonly althing: Althing
  readonly trustedProxies: readonly string[]
  readonly #guard: RequestGuard<IncomingMessage>
  readonly #hasWorkers: boolean
  readonly #isOwner: boolean
  readonly #declared = new Set<string>()

  /** Throws `invalid-argument`. */
  static guardOf(options: AlthingModuleOptions): RequestGuard<IncomingMessage> {
    assertKnownOptions(options, [...middlewareOptionNames, 'workers'])
    const { workers = true, ...middleware } = options
    if (typeof workers !== 'boolean') throw invalidArgument('workers', workers, 'true or false')
    return new RequestGuard(middleware)
  }

  /** With `isOwner`, it closes `althing` with the app. */
  constructor(options: AlthingModuleOptions, guard: RequestGuard<IncomingMessage>, isOwner: boolean) {
    this.#guard = guard
    this.althing = options.althing as Althing
    this.trustedProxies = options.trustedProxies ?? []
    this.#hasWorkers = options.workers ?? true
    this.#isOwner = isOwner
  }

  /** Throws if a feature is registered twice, which would give one name two sets of options. */
  declare(token: string): void {
    if (this.#declared.has(token))
      throw refusal(
        'invalid-argument',
        `the ${token} is registered twice: register it once, and every module can use it`,
      )
    this.#declared.add(token)
  }

  /** Puts the middleware in place, and returns the hooks that NestJS calls. */
  attach(host: AdapterHost, workers: Workers, config?: { getGlobalFilters(): unknown[] }): object {
    const use = (): void => {
      this.#use(host)
      // NestJS asks the first filter last, so the app's own come before it.
      config?.getGlobalFilters().unshift(outageFilter(host.httpAdapter))
    }
    // A worker has no HTTP server, and a testing module gets one later. NestJS 10 has no `init$`.
    if (host.httpAdapter) use()
    else host.init$?.subscribe(use)
    const drain = async (): Promise<void> => {
      // `shutdown` has already drained requests and jobs.
      const withinMs = this.althing.isLeaving ? 0 : drainMs
      await this.#guard.drainable.drain(withinMs)
      await workers.stop(withinMs)
    }
    // If the store uses the app's pool, the app may end it before this global module is destroyed, and would wait for
    // ever for our connections. So ending the pool first drains and closes Althing.
    const { borrowed } = this.althing.raw
    const leavePool = () => drain().then(() => this.althing.close())
    const restore = borrowed && deferDisconnect(borrowed, () => leavePool().catch(() => {}))
    return {
      // After every `onModuleInit`, so handlers find their connections open.
      onApplicationBootstrap: () => (this.#hasWorkers ? workers.start() : undefined),
      beforeApplicationShutdown: drain,
      onApplicationShutdown: async () => {
        if (this.#isOwner) await this.althing.close()
        restore?.()
      },
    }
  }

  #use({ httpAdapter }: AdapterHost): void {
    if (httpAdapter?.getType() !== 'fastify') return void httpAdapter?.use(nodeMiddlewareOf(this.#guard))
    // Use Fastify's hooks. Plain middleware would not know the route, and would lose the scope while the body is read.
    fastifyMiddlewareOf(this.#guard, ({ raw }) => raw)(httpAdapter.getInstance(), {}, () => {})
  }
}
