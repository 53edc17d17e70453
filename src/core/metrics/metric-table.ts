// Declares Prometheus metrics as tables of functions, which are read at each scrape.
import type { Metric, Registry } from 'prom-client'

type Labels = Readonly<Record<string, string>>

/** One line of a scrape. */
export interface MetricValue {
  /** Default: the name of the metric. Histograms add their suffixes. */
  readonly metricName?: string
  readonly labels: Readonly<Record<string, string | number>>
  readonly value: number
  readonly exemplar?: Exemplar | null | undefined
}

/** The current value of a metric on a node. */
export interface Sample {
  readonly name: string
  readonly labels: Labels
  readonly value: number
}

export interface Exemplar {
  readonly labelSet: Labels
  readonly value: number
  readonly timestamp?: number
}

/** True is 1. A value that is `undefined` is left out of the scrape. */
type Reading = number | boolean | undefined

/** The values of the labels, in the order of their names, and then the reading. */
export type Series = readonly [...labels: string[], reading: Reading]

/**
 * Maps each metric to its help text and reader. A key is written as in `docs/reference/metrics.md`, without
 * `althing_`: `queue_jobs{queue,state}`. Names that end in `_total` are counters, and the others gauges.
 */
export type MetricTable<Source> = Readonly<
  Record<string, readonly [help: string, read: (source: Source) => Reading | readonly Series[]]>
>

/** Registers a table's metrics. They have no values while `source` returns `undefined`. */
export function registerTable<Source>(
  registry: Registry,
  table: MetricTable<Source>,
  source: () => Source | undefined,
): void {
  for (const [key, [help, read]] of Object.entries(table)) {
    const [name = '', ...labelNames] = key.match(/\w+/g) ?? []
    registerMetric(registry, `althing_${name}`, name.endsWith('_total') ? 'counter' : 'gauge', help, () => {
      const now = source()
      const found = now === undefined ? undefined : read(now)
      return valuesOf(labelNames, typeof found === 'object' ? found : [[found]])
    })
  }
}

/** Scrapers refuse duplicate series, so the last one wins. */
function valuesOf(labelNames: readonly string[], all: readonly Series[]): MetricValue[] {
  const values = new Map<string, MetricValue>()
  for (const series of all) {
    const labels = Object.fromEntries(labelNames.map((label, i) => [label, String(series[i])]))
    const reading = series.at(-1)
    if (reading !== undefined) values.set(JSON.stringify(labels), { labels, value: Number(reading) })
  }
  return [...values.values()]
}

/** Registers a metric whose values are kept elsewhere. The library only formats them. */
export function registerMetric(
  registry: Registry,
  name: string,
  type: 'counter' | 'gauge' | 'histogram',
  help: string,
  values: () => readonly MetricValue[],
): void {
  const get = async () => ({ name, help, type, aggregator: 'sum', values: values() })
  registry.registerMetric({ name, get } as unknown as Metric)
}

export interface Durations {
  /** Each bucket counts the durations between the previous bound and its own. */
  readonly buckets: readonly { readonly seconds: number; readonly count: number }[]
  /** The number of all durations, including those above the last bound. */
  readonly count: number
  readonly secondsTotal: number
  /** One exemplar for each bucket, and one for the durations above them. */
  readonly exemplars?: readonly (Exemplar | undefined)[]
}

/** Converts durations to the lines of a Prometheus histogram, whose buckets are cumulative. */
export function histogramValues(name: string, labels: Labels, durations: Durations): MetricValue[] {
  const { buckets, count, secondsTotal, exemplars = [] } = durations
  const upTo = (le: string, value: number, i: number): MetricValue => ({
    metricName: `${name}_bucket`,
    labels: { ...labels, le },
    value,
    exemplar: exemplars[i],
  })
  let sum = 0
  return [
    ...buckets.map((bucket, i) => upTo(String(bucket.seconds), (sum += bucket.count), i)),
    upTo('+Inf', count, buckets.length),
    { metricName: `${name}_sum`, labels, value: secondsTotal },
    { metricName: `${name}_count`, labels, value: count },
  ]
}

export function seconds(ms: number | undefined): number | undefined {
  return ms === undefined ? undefined : ms / 1_000
}

type Named<Field extends string> = { readonly name: string } & { readonly [Key in Field]?: number | boolean }

export function byName<Field extends string>(all: readonly Named<NoInfer<Field>>[], field: Field): Series[] {
  return all.map((each) => [each.name, each[field]])
}

/** Returns a series for each item and field, labelled with the item's name and the field's. */
export function byField<Field extends string>(
  all: readonly Named<NoInfer<Field>>[],
  fields: readonly Field[],
): Series[] {
  return all.flatMap((each) => fields.map((field): Series => [each.name, field, each[field]]))
}
