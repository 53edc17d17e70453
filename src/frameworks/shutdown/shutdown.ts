import { Server } from 'node:net'
import type { Duration } from '../../core/base/duration.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { NodeTimers } from '../../world/timers.ts'
import type { Althing } from '../../blocks/althing.ts'
import { type HttpServer, ServerDrain } from './server-drain.ts'
import { type ShutdownReport, ShutdownSteps, type Step } from './shutdown-steps.ts'

export interface ShutdownOptions {
  /** From `open()`. Its registrations, workers, consumers and schedules are drained without being listed. */
  readonly althing: Althing
  /** Servers of `node:http`, `node:https` or `node:http2`. Default: none, as in a worker. */
  readonly servers?: readonly HttpServer[]
  /** Your own work. It is finished after the requests, at the same time as the jobs. */
  readonly drain?: readonly ({ drain(): unknown } | (() => unknown))[]
  /** What requests and jobs need, such as the app or a database. Closed after them, in this order, and before `althing`. */
  readonly close?: readonly ({ close(): unknown } | (() => unknown))[]
  /** So long new requests are still served, until balancers have noticed. Default 0. */
  readonly delay?: Duration
  /** The time for the delay, requests and jobs together. Closing may take 4 s more. Default '25s'. */
  readonly grace?: Duration
  /** Default: SIGTERM and SIGINT. */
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
 * Stops the program without losing work, on SIGTERM or SIGINT: it leaves the balancers, finishes its requests and then its jobs, and closes. Call it once, as soon as the servers
 * exist. Throws `invalid-argument`.
 */
export function shutdown(options: ShutdownOptions): Stop {
  assertKnownOptions(options, ['althing', 'servers', 'drain', 'close', 'delay', 'grace', 'signals'])
  const { althing, delay = 0, grace = '25s' } = options
  if (typeof althing?.drain !== 'function')
    throw invalidArgument('althing', althing, 'the result of `open()`')
  const delayMs = durationArgument('delay', delay)
  const graceMs = durationArgument('grace', grace, 1)
  if (delayMs >= graceMs) throw invalidArgument('delay', delay, `shorter than grace (${graceMs} ms)`)
  const signals = signalsOf(options)
  const drain = stepsOf('drain', options.drain)
  const close = stepsOf('close', options.close)
  const servers = serversOf(options).map((server) => new ServerDrain(server, althing.world))
  const steps = new ShutdownSteps({ althing, servers, drain, close, delayMs, graceMs })

  const { clock, logger } = althing.world
  let stopped: Promise<ShutdownReport> | undefined
  let signalledMs: number | undefined
  const stop = (): Promise<ShutdownReport> =>
    (stopped ??= steps.run().finally(() => {
      if (signalledMs === undefined) for (const each of signals) process.off(each, onSignal)
    }))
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

function stepsOf(method: 'drain' | 'close', given: readonly object[] | undefined): readonly Step[] {
  return listOf(method, given).map((each, at) => {
    const name = `${method}[${at}]`
    // Middleware is a function that has the method.
    const own: unknown = Reflect.get(Object(each), method)
    const work = typeof own === 'function' ? own : each
    if (typeof work !== 'function')
      throw invalidArgument(name, typeof each, `a function, or an object with \`${method}()\``)
    return { name, run: () => Reflect.apply(work, each, []) }
  })
}
