import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Registry } from 'prom-client'
import { asAlthingError } from '../../core/contracts/errors.ts'
import { bytesAttribute, operationsChannel, type TracedOperation } from '../../core/contracts/tracing.ts'
import type { Clock } from '../../core/contracts/world.ts'
import { type Exemplar, histogramValues, registerMetric } from '../../core/metrics/metric-table.ts'
import { Histogram } from '../../core/metrics/histogram.ts'

const secondsBounds = [0.001, 0.005, 0.025, 0.1, 0.5, 2.5, 10, 60] as const
/** Operations beyond this many names are counted together, under `otherName`. */
const maxNames = 500
const sampledFlag = 1
const otherName = 'althing.other.other'

class OperationMetrics extends Histogram {
  readonly labels: { readonly block: string; readonly operation: string }
  readonly exemplars: (Exemplar | undefined)[] = []
  readonly failures = new Map<string, number>()
  /** The payload so far. Absent for operations without one. */
  bytes: number | undefined

  constructor(name: string) {
    super(secondsBounds)
    const [, block = '', ...rest] = name.split('.')
    this.labels = { block, operation: rest.join('.') }
  }
}

/** Counts and times the operations of all blocks in this process, as they are published for tracing. */
export class OperationMeter {
  readonly #metrics = new Map<string, OperationMetrics>()
  /** A side table, because an operation is a message of a diagnostics channel, which other subscribers read too. */
  readonly #startedMs = new WeakMap<TracedOperation, number>()
  #clock: Clock | undefined

  start(clock: Clock): void {
    this.#clock = clock
    subscribe(operationsChannel, this.#listen)
  }

  stop(): void {
    unsubscribe(operationsChannel, this.#listen)
  }

  register(registry: Registry): void {
    const all = this.#metrics
    const name = 'althing_operation_seconds'
    const secondsHelp = 'Duration of Althing calls, such as acquiring a lock, by block and operation'
    registerMetric(registry, name, 'histogram', secondsHelp, () =>
      [...all.values()].flatMap((metrics) => histogramValues(name, metrics.labels, metrics)),
    )
    const failuresHelp = 'Failed operations, by error code'
    registerMetric(registry, 'althing_operation_failures_total', 'counter', failuresHelp, () =>
      [...all.values()].flatMap(({ labels, failures }) =>
        [...failures].map(([code, value]) => ({ labels: { ...labels, code }, value })),
      ),
    )
    const bytesHelp = 'Payload bytes of successful operations'
    registerMetric(registry, 'althing_operation_bytes_total', 'counter', bytesHelp, () =>
      [...all.values()].flatMap(({ labels, bytes }) =>
        bytes === undefined ? [] : [{ labels, value: bytes }],
      ),
    )
  }

  readonly #listen = (message: unknown): void => {
    const operation = message as TracedOperation
    const clock = this.#clock
    if (clock === undefined || !operation.name.startsWith('althing.')) return
    if (operation.outcome === undefined) {
      this.#startedMs.set(operation, clock.monotonicMs())
      return
    }
    const startedMs = this.#startedMs.get(operation)
    if (startedMs !== undefined) this.#ended(operation, (clock.monotonicMs() - startedMs) / 1_000, clock)
  }

  #ended(
    { name, outcome, error, context, attributes }: TracedOperation,
    seconds: number,
    clock: Clock,
  ): void {
    const metrics = this.#metricsOf(name)
    const bucket = metrics.add(seconds)
    const hasFailed = outcome === 'failed'
    const bytes = attributes[bytesAttribute]
    if (!hasFailed && typeof bytes === 'number') metrics.bytes = (metrics.bytes ?? 0) + bytes
    if (hasFailed) {
      const { code } = asAlthingError(error)
      metrics.failures.set(code, (metrics.failures.get(code) ?? 0) + 1)
    }
    // Only failed or sampled traces are kept, so only they make useful exemplars.
    if (context !== undefined && (hasFailed || (context.flags & sampledFlag) !== 0)) {
      const labelSet = { trace_id: context.traceId }
      metrics.exemplars[bucket] = { labelSet, value: seconds, timestamp: clock.wallMs() / 1_000 }
    }
  }

  #metricsOf(name: string): OperationMetrics {
    const known = this.#metrics.get(name)
    if (known !== undefined) return known
    if (this.#metrics.size >= maxNames && name !== otherName) return this.#metricsOf(otherName)
    const metrics = new OperationMetrics(name)
    this.#metrics.set(name, metrics)
    return metrics
  }
}
