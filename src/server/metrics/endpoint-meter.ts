import type { Registry } from 'prom-client'
import { histogramValues, registerMetric } from '../../core/metrics/metric-table.ts'
import { Histogram } from '../../core/metrics/histogram.ts'

const secondsBounds = [0.00025, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.1, 0.5, 2.5, 10] as const

class MethodMetrics extends Histogram {
  readonly outcomes = new Map<string, number>()
}

/** Counts and times what the front doors of a node answer. A request costs three look-ups and allocates nothing. */
export class EndpointMeter {
  readonly #methods = new Map<string, Map<string, MethodMetrics>>()
  readonly #refusals = new Map<string, number>()

  answered(endpoint: string, method: string, outcome: string, seconds: number): void {
    const figures = this.#methods.get(endpoint)?.get(method) ?? this.#add(endpoint, method)
    figures.outcomes.set(outcome, (figures.outcomes.get(outcome) ?? 0) + 1)
    figures.add(seconds)
  }

  refused(endpoint: string): void {
    this.#refusals.set(endpoint, (this.#refusals.get(endpoint) ?? 0) + 1)
  }

  /** Adds its metrics. */
  register(registry: Registry): void {
    const all = () =>
      [...this.#methods].flatMap(([endpoint, methods]) =>
        [...methods].map(([method, figures]) => ({ labels: { door: endpoint, method }, figures })),
      )
    registerMetric(
      registry,
      'althing_door_requests_total',
      'counter',
      'Requests that the etcd or ZooKeeper API answered',
      () =>
        all().flatMap(({ labels, figures }) =>
          [...figures.outcomes].map(([outcome, value]) => ({ labels: { ...labels, outcome }, value })),
        ),
    )
    const name = 'althing_door_request_seconds'
    registerMetric(registry, name, 'histogram', 'Duration of etcd and ZooKeeper API requests', () =>
      all().flatMap(({ labels, figures }) => histogramValues(name, labels, figures)),
    )
    registerMetric(
      registry,
      'althing_door_refused_total',
      'counter',
      'Connections that the etcd or ZooKeeper API refused',
      () => [...this.#refusals].map(([endpoint, value]) => ({ labels: { door: endpoint }, value })),
    )
  }

  #add(endpoint: string, method: string): MethodMetrics {
    const figures = new MethodMetrics(secondsBounds)
    this.#methods.set(
      endpoint,
      (this.#methods.get(endpoint) ?? new Map<string, MethodMetrics>()).set(method, figures),
    )
    return figures
  }
}
