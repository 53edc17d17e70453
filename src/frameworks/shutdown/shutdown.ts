import { Server } from 'node:net'
import type { Duration } from '../../core/base/duration.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { NodeTimers } from '../../world/timers.ts'
import type { Althing } from '../../blocks/althing.ts'
import { type HttpServer, ServerDrain } from './server-drain.ts'
import { type ShutdownReport, ShutdownSteps, type Step } from './shutdown-steps.ts'

/** A Fastify or NestJS application. */
type WebApp = { close(): unknown } & ({ readonly server: HttpServer } | { getHttpServer(): unknown })

/** Options for {@link shutdown}. */
export interface ShutdownOptions {
  /** The instance returned by `open()`. Its registrations, workers, consumers and schedules drain automatically. */
  readonly althing: Althing
  /** The `node:http`, `node:https` or `node:http2` servers to drain on shutdown. Default: none. */
  readonly servers?: readonly HttpServer[]
  /** A Fastify or NestJS application. Its server is drained, and it closes before the `close` steps. */
  readonly app?: WebApp
  /** Your own background work to drain. It is drained after the requests, together with the jobs. */
  readonly drain?: readonly ({ drain(): unknown } | (() => unknown))[]
  /**
   * Resources to close, such as a database pool. They close in this order, after draining and before
   * `althing`. If a step ends the pool or connection that the store uses, `althing` closes just before that.
   */
  readonly close?: readonly ({ close(): unknown } | (() => unknown))[]
  /** How long to keep accepting requests, so that load balancers can notice the shutdown. Default 0. */
  readonly delay?: Duration
  /**
   * The time limit for the delay and for draining requests and jobs. Closing may take 4 seconds more. Default
   * `'25s'`.
   */
  readonly grace?: Duration
  /** The signals that start the shutdown. Default: SIGTERM and SIGINT. */
  readonly signals?: readonly NodeJS.Signals[]
}

export interface Stop {
  /** Shuts down as a signal does, but leaves the process and its exit code alone. Idempotent; never rejects. */
  (): Promise<ShutdownReport>
  /** Fires when the servers stop accepting connections: the time to end your streams and WebSockets. */
  readonly signal: AbortSignal
}

/** Ctrl-C reaches a program twice under `npm start`: from the terminal, and from npm. */
const repeatMs = 1_000
const exitMs = 1_000

/**
 * Sets up graceful shutdown on SIGTERM and SIGINT. The process leaves its load balancers, finishes its
 * requests and then its jobs, and closes. Call it once, as soon as the servers exist.
 * @throws `invalid-argument` if an option is invalid.
 *
 * @example
 * ```ts
 * import type { Server } from 'node:http'
 * import { shutdown } from 'althing'
 * declare const server: Server
 * shutdown({ althing, servers: [server] })
 * ```
 */
export function shutdown(options: ShutdownOptions): Stop {
  assertKnownOptions(options, ['althing', 'app', 'servers', 'drain', 'close', 'delay', 'grace', 'signals'])
  const { althing, app, delay = 0, grace = '25s' } = options
  if (typeof althing?.drain !== 'function')
    throw invalidArgument('althing', althing, 'the result of `open()`')
  const delayMs = durationArgument('delay', delay)
  const graceMs = durationArgument('grace', grace, 1)
  if (delayMs >= graceMs) throw invalidArgument('delay', delay, `shorter than grace (${graceMs} ms)`)
  const signals = signalsOf(options)
  const drain = stepsOf('drain', options.drain)
  const close = [...stepsOf('close', options.close)]
  if (app !== undefined && !options.close?.includes(app))
    close.unshift({ name: 'app', run: () => app.close() })
  const servers = [...new Set([...serverOfApp(app), ...serversOf(options)])].map(
    (server) => new ServerDrain(server, althing.world),
  )
  const steps = new ShutdownSteps({ althing, servers, drain, close, delayMs, graceMs })

  const { clock, logger } = althing.world
  let stopped: Promise<ShutdownReport> | undefined
  let signalledMs: number | undefined
  const stop = (): Promise<ShutdownReport> =>
    (stopped ??= steps.run().finally(() => {
      if (signalledMs === undefined) for (const each of signals) process.off(each, onSignal)
    }))
  // The first signal starts the shutdown. A second one ends the grace period at once.
  const onSignal = (signal: NodeJS.Signals): void => {
    if (signalledMs === undefined) {
      signalledMs = clock.monotonicMs()
      logger.log('info', 'shutting down', { signal })
      void stop().then(({ problems }) => {
        if (problems.length > 0) process.exitCode = 1
        // A forgotten timer or socket must not keep the process until SIGKILL.
        new NodeTimers(clock, false).after(exitMs, () => process.exit())
      })
    } else if (clock.monotonicMs() - signalledMs >= repeatMs) steps.hurry(`a second signal came (${signal})`)
  }
  for (const each of signals) process.on(each, onSignal)
  return Object.assign(stop, { signal: steps.closing })
}

function listOf<T>(field: string, given: readonly T[] = []): readonly T[] {
  if (!Array.isArray(given)) throw invalidArgument(field, typeof given, 'an array')
  return given
}

function signalsOf({ althing, signals = ['SIGTERM', 'SIGINT'] }: ShutdownOptions): readonly NodeJS.Signals[] {
  for (const [at, signal] of listOf('signals', signals).entries())
    if (!/^SIG(?!KILL|STOP)[A-Z\d]+$/.test(signal))
      throw invalidArgument(`signals[${at}]`, signal, 'a signal that can be caught, such as SIGTERM')
  return althing.world.isSimulated === true ? [] : signals
}

function serversOf({ servers }: ShutdownOptions): readonly HttpServer[] {
  const allowed =
    'a server of Node.js: `app.listen()` in Express, `app.server` in Fastify, `app.getHttpServer()` in NestJS'
  return listOf('servers', servers).map((server, at) => {
    if (server instanceof Server) return server
    throw invalidArgument(`servers[${at}]`, typeof server, allowed)
  })
}

function serverOfApp(app: WebApp | undefined): readonly HttpServer[] {
  if (app === undefined) return []
  const given: { close?: unknown; server?: unknown; getHttpServer?(): unknown } = Object(app)
  const server = given.getHttpServer?.() ?? given.server
  if (server instanceof Server && typeof given.close === 'function') return [server as HttpServer]
  throw invalidArgument(
    'app',
    typeof app,
    'a Fastify or NestJS application; for Express and Hono, pass `servers`',
  )
}

function stepsOf(method: 'drain' | 'close', given: readonly object[] | undefined): readonly Step[] {
  return listOf(method, given).map((each, at) => {
    const name = `${method}[${at}]`
    // Middleware is a function that has the method.
    const ownMethod: unknown = Reflect.get(Object(each), method)
    const work = typeof ownMethod === 'function' ? ownMethod : each
    if (typeof work !== 'function')
      throw invalidArgument(name, typeof each, `a function, or an object with \`${method}()\``)
    return { name, run: () => Reflect.apply(work, each, []) }
  })
}
