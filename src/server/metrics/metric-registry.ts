import { Registry } from 'prom-client'
import { type MetricValue, registerTable, type Sample } from '../../core/metrics/metric-table.ts'
import { type MetricsText, metricsText } from '../../core/metrics/metrics-text.ts'
import type { BlockGauges, BlockMetrics } from './block-metrics.ts'

/** Registers metrics whose names are known only at run time. */
interface Collector {
  /** Called before each scrape. */
  refresh(): void
}

/** The metrics of a node or a console, as text for a scraper and as samples for alert rules. */
export class MetricRegistry {
  protected readonly registry = new Registry()
  readonly #labels: Readonly<Record<string, string>>
  readonly #collectors: Collector[] = []
  #blocks: BlockGauges | undefined

  /** Every metric gets these labels. */
  constructor(labels: Readonly<Record<string, string>>) {
    this.#labels = labels
    this.registry.setDefaultLabels(labels)
  }

  addBlocks(blocks: readonly BlockMetrics[]): void {
    for (const { table } of blocks) registerTable(this.registry, table, () => this.#blocks?.get(table))
  }

  addCollector(create: (registry: Registry) => Collector): void {
    this.#collectors.push(create(this.registry))
  }

  /** Renders all metrics in a format that `accept` lists. `blocks` is given on the one node that reports them. */
  async text(blocks?: BlockGauges, accept?: string): Promise<MetricsText> {
    this.#blocks = blocks
    for (const collector of this.#collectors) collector.refresh()
    return await metricsText(this.registry, accept)
  }

  /** Returns the current values of the named metrics. A histogram's names end in `_bucket`, `_sum` or `_count`. */
  async samples(names: readonly string[], blocks?: BlockGauges): Promise<Sample[]> {
    this.#blocks = blocks
    for (const collector of this.#collectors) collector.refresh()
    const families = new Set(names.flatMap((name) => [name, name.replace(/_(bucket|sum|count)$/, '')]))
    const metrics = [...families].flatMap((name) => this.registry.getSingleMetric(name) ?? [])
    const found = await Promise.all(metrics.map(async (metric) => await metric.get()))
    return found.flatMap(({ name: family, values }) =>
      (values as readonly MetricValue[]).flatMap(({ metricName: name = family, labels, value }) => {
        if (!names.includes(name)) return []
        const texts = Object.entries(labels).map(([label, text]) => [label, String(text)])
        return [{ name, value, labels: { ...this.#labels, ...Object.fromEntries(texts) } }]
      }),
    )
  }
}
