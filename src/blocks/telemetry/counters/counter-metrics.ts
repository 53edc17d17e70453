import type { Registry } from 'prom-client'
import { type MetricValue, registerMetric } from '../../../core/metrics/metric-table.ts'
import type { CounterTotals } from './counter-totals.ts'

/** The node says these itself. */
const ownLabels: readonly string[] = ['cluster', 'node', 'service']

/** What programs count, as metrics of a node: `orders_total{service,country}`. */
export class CounterMetrics {
  readonly #totals: CounterTotals
  readonly #registry: Registry
  /** By name of the metric, then by labels: different names may be the same once they are written as Prometheus has them. */
  #values = new Map<string, Map<string, MetricValue>>()

  constructor(totals: CounterTotals, registry: Registry) {
    this.#totals = totals
    this.#registry = registry
  }

  /** As of now. */
  refresh(): void {
    this.#values = new Map()
    for (const { name: counter, service, labels: given, total } of this.#totals.all) {
      const name = `${plain(counter).replace(/_total$/, '')}_total`
      const labels = { ...labelsOf(given), service }
      const values = this.#values.get(name) ?? new Map<string, MetricValue>()
      const key = JSON.stringify(labels)
      values.set(key, { labels, value: (values.get(key)?.value ?? 0) + total })
      this.#values.set(name, values)
      if (this.#registry.getSingleMetric(name) === undefined) this.#register(name)
    }
  }

  #register(name: string): void {
    const values = () => [...(this.#values.get(name)?.values() ?? [])]
    registerMetric(this.#registry, name, 'counter', 'Application counter, recorded with count()', values)
  }
}

function labelsOf(labels: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(
    Object.entries(labels).map(([label, value]) => {
      const name = plain(label)
      return [ownLabels.includes(name) ? `exported_${name}` : name, value]
    }),
  )
}

/** A name that Prometheus takes. */
function plain(name: string): string {
  return name.replaceAll(/[^a-zA-Z0-9_]/g, '_').replace(/^(?=[0-9])/, '_')
}
