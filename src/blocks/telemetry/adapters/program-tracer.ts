import { basename } from 'node:path'
import type { Credentials } from '../../../cluster/access/access-control.ts'
import type { StoreParts } from '../../../core/block/store-parts.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { World } from '../../../core/contracts/world.ts'
import { shortText } from '../../../core/block/names.ts'
import { type PgModule, traceDrivers, tracePg } from '../tracing/database-calls.ts'
import { ProgramCounts } from './program-counts.ts'
import { type OpenTelemetryApi, OpenTelemetryBridge } from '../tracing/open-telemetry.ts'
import { traceStore } from '../tracing/store-calls.ts'
import { sampledShare, Tracer } from '../tracing/tracer.ts'
import type { TlsOptions } from '../../../world/tls-options.ts'
import { backEndOf } from './otlp-receiver.ts'
import { ProcessCounters } from './process-counters.ts'
import { SpanSink } from './span-sink.ts'

/** Configures tracing. Pass it to `open()` as `traces`. */
export interface TraceOptions {
  /** Name of this program in its traces. Default: `$OTEL_SERVICE_NAME`, else the name of its main file. */
  readonly service?: string
  /** Name of this process among those of the program. Default: machine and process id. */
  readonly instance?: string
  /** The fraction of traces to keep regardless of outcome, from 0 to 1. Default: 0.1. */
  readonly share?: number
  /**
   * The sampling strategy. `'tail'` (default) records every request, and keeps failed and slow ones in
   * addition to the sample. `'head'` records only sampled requests, which is much cheaper.
   */
  readonly sampling?: 'head' | 'tail'
  /** URL of a back end that takes OpenTelemetry's protocol (OTLP over HTTP). Default: `$ALTHING_OTLP` or `$OTEL_EXPORTER_OTLP_ENDPOINT`, else none. */
  readonly to?: string
  /**
   * The `@opentelemetry/api` module, if you run an OpenTelemetry SDK. Spans then go only to that SDK, under
   * its settings.
   */
  readonly api?: OpenTelemetryApi
  /** The `pg` module, to trace your queries and their waits for a pool. With `api`, use the SDK's instrumentation instead. */
  readonly pg?: PgModule
}

export interface ProgramTracerParts extends StoreParts {
  /** OpenTelemetry's name for the database system, such as `postgresql`. */
  readonly system: string
  /** Default for {@link TraceOptions.instance}. */
  readonly program: string
  readonly credentials?: Credentials | undefined
  readonly tls?: TlsOptions | undefined
}

const maxNameChars = 256

/** Validates the tracing options and fills in the defaults. Throws `invalid-argument`. */
export function traceRules(options: TraceOptions, program: string) {
  if (typeof options !== 'object' || options === null)
    throw invalidArgument('traces', options, 'true, false or an object of options')
  const { service, instance, share = sampledShare, sampling = 'tail', to, api, pg, ...rest } = options
  const [unknown] = Object.keys(rest)
  if (unknown !== undefined)
    throw invalidArgument('an option of traces', unknown, 'service, instance, share, sampling, to, api or pg')
  if (sampling !== 'head' && sampling !== 'tail')
    throw invalidArgument('traces.sampling', sampling, "'head' or 'tail'")
  if (api !== undefined && typeof api?.trace?.getTracer !== 'function')
    throw invalidArgument('traces.api', api, 'the package @opentelemetry/api')
  if (pg !== undefined && (typeof pg?.Client !== 'function' || typeof pg.Pool !== 'function'))
    throw invalidArgument('traces.pg', typeof pg, "the module, as in `import pg from 'pg'`")
  if (pg !== undefined && api !== undefined)
    throw invalidArgument('traces.pg', 'set', "left out with `api`; use the SDK's PgInstrumentation instead")
  if (typeof share !== 'number' || !(share >= 0 && share <= 1))
    throw invalidArgument('traces.share', share, 'a number in 0..1')
  for (const signal of ['traces', 'logs', 'metrics'] as const) backEndOf(to, signal)
  return {
    service: shortText('traces.service', service, maxNameChars) ?? serviceName(),
    instance: shortText('traces.instance', instance, maxNameChars) ?? program,
    share,
    sampling,
    to,
  }
}

function serviceName(): string {
  const { OTEL_SERVICE_NAME: name = '' } = process.env
  return name === '' ? basename(process.argv[1] ?? 'node').replace(/\.[cm]?[jt]s$/, '') : name
}

/** Traces this process until it is closed. Throws `invalid-argument`. */
export function startTracing(parts: ProgramTracerParts, options: TraceOptions): { close(): Promise<void> } {
  const untrace = traceStore(parts.store, parts.system)
  const tracing =
    options.api === undefined ? new ProgramTracer(parts, options) : bridged(options.api, parts.world)
  const { service, to } = traceRules(options, parts.program)
  const counts = new ProgramCounts({ ...parts, to }, service)
  return {
    close: async () => {
      untrace()
      await Promise.all([tracing.close(), counts.close()])
    },
  }
}

/** Sends spans to the application's OpenTelemetry SDK instead. */
function bridged(api: OpenTelemetryApi, { clock }: World): { close(): Promise<void> } {
  const bridge = new OpenTelemetryBridge(api, clock)
  bridge.start()
  return { close: async () => bridge.stop() }
}

/** Traces this process with Althing's own tracer, and exports the kept spans to its cluster and to a backend. */
class ProgramTracer {
  readonly #tracer: Tracer
  readonly #sink: SpanSink
  readonly #counters: ProcessCounters
  readonly #untraceDrivers: () => void

  constructor({ program, ...parts }: ProgramTracerParts, options: TraceOptions) {
    const { to, ...rules } = traceRules(options, program)
    const onChosen = rules.sampling === 'head' ? undefined : (traceId: string) => this.#tracer.choose(traceId)
    const sink = new SpanSink({ ...parts, to, onChosen })
    this.#sink = sink
    this.#tracer = new Tracer({
      ...rules,
      world: parts.world,
      keep: (spans) => sink.add(spans),
      chosen: (traceId) => sink.choose(traceId),
    })
    this.#counters = new ProcessCounters({ ...parts, to }, rules)
    this.#tracer.start()
    this.#untraceDrivers = traceDrivers()
    if (options.pg !== undefined) tracePg(options.pg)
  }

  /** Stops tracing, and sends the remaining spans and counters. */
  async close(): Promise<void> {
    this.#tracer.stop()
    this.#untraceDrivers()
    await Promise.all([this.#sink.close(), this.#counters.close()])
  }
}
