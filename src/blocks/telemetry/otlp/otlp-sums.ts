// Converts application counters to and from OTLP's sums.
import { mapValues } from '../../../core/base/map-values.ts'
import type { CounterSeries } from '../counters/counter-totals.ts'
import { bounded } from '../../../core/metrics/plain-fields.ts'
import { fromOtlpAttributes, toOtlpAttributes } from './otlp-attributes.ts'
import type { ReceivedMetrics, SentMetrics } from './otlp-messages.ts'
import { byResource, fromNanos, type Origin, originOf, ownScope, toNanos } from './otlp-resource.ts'
import type { Received } from './otlp-spans.ts'

/** How much a counter of one process has grown. Times are milliseconds since 1970. */
export interface CounterGrowth extends CounterSeries, Origin {
  readonly fromMs: number
  readonly toMs: number
  readonly by: number
}

/** OTLP's codes for whether a sum holds the increase since the last report, or the total. */
const delta = 1
const cumulative = 2

/** Encodes counters as delta or cumulative sums. For a cumulative sum, `by` must be the counter's total. */
export function toOtlpSums(counters: readonly CounterGrowth[], isDelta: boolean): SentMetrics {
  const aggregationTemporality = isDelta ? delta : cumulative
  const toMetric = (counter: CounterGrowth) => ({
    name: counter.name,
    sum: { dataPoints: [toDataPoint(counter)], aggregationTemporality, isMonotonic: true },
  })
  const resourceMetrics = byResource(counters).map(({ resource, items }) => ({
    resource,
    scopeMetrics: [{ scope: ownScope, metrics: items.map(toMetric) }],
  }))
  return { resourceMetrics }
}

function toDataPoint({ labels, fromMs, toMs, by }: CounterGrowth) {
  const attributes = toOtlpAttributes(labels)
  return { startTimeUnixNano: toNanos(fromMs), timeUnixNano: toNanos(toMs), asDouble: by, attributes }
}

/** Accepts monotonic delta sums, and rejects all other data points. */
export function fromOtlpSums({ resourceMetrics }: ReceivedMetrics): Received<CounterGrowth> {
  const taken: CounterGrowth[] = []
  let rejected = 0
  for (const { resource, scopeMetrics } of resourceMetrics) {
    const origin = originOf(resource)
    for (const { name, sum } of scopeMetrics.flatMap((scope) => scope.metrics)) {
      const isGrowth = sum?.isMonotonic === true && sum.aggregationTemporality === delta
      for (const point of sum?.dataPoints ?? []) {
        const by = point.asDouble ?? Number(BigInt.asIntN(64, BigInt(point.asInt ?? 0)))
        if (!isGrowth || name === '' || !(by >= 0 && by < Infinity)) {
          rejected += 1
          continue
        }
        taken.push({
          name: bounded(name),
          ...origin,
          labels: mapValues(fromOtlpAttributes(point.attributes), String),
          fromMs: fromNanos(point.startTimeUnixNano),
          toMs: fromNanos(point.timeUnixNano),
          by,
        })
      }
      // The metric is of another kind, such as a gauge or a histogram.
      if (sum === undefined) rejected += 1
    }
  }
  return { taken, rejected }
}
