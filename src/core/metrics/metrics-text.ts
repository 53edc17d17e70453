import { Registry } from 'prom-client'
import type { MetricValue } from './metric-table.ts'

export interface MetricsText {
  readonly text: string
  readonly contentType: string
}

/** Formats the metrics as the scraper's `Accept` header asks: Prometheus text, or OpenMetrics with exemplars. */
export async function metricsText(registry: Registry, accept = ''): Promise<MetricsText> {
  if (!prefersOpenMetrics(accept))
    return { text: await registry.metrics(), contentType: registry.contentType }
  return { text: await openMetricsText(registry), contentType: Registry.OPENMETRICS_CONTENT_TYPE }
}

function prefersOpenMetrics(accept: string): boolean {
  let open = 0
  let plain = 0
  for (const part of accept.toLowerCase().split(',')) {
    const [media = '', ...parameters] = part.split(';').map((text) => text.trim())
    const q = Number(parameters.find((text) => text.startsWith('q='))?.slice(2) ?? 1)
    if (media === 'application/openmetrics-text') open = Math.max(open, q)
    else if (media === 'text/plain') plain = Math.max(plain, q)
  }
  return open > 0 && open >= plain
}

/** The library's own writer renames counters permanently, so the Prometheus format would lose their `_total`. */
async function openMetricsText(registry: Registry): Promise<string> {
  type Family = Record<'name' | 'help' | 'type', string> & { readonly values?: readonly MetricValue[] }
  const metrics = (await registry.getMetricsAsJSON()) as unknown as readonly Family[]
  const names = new Set(metrics.map(({ name }) => name))
  const families = metrics.map(({ name, help, type, values = [] }) => {
    const withoutTotal = name.replace(/_total$/, '')
    // If a gauge already has this counter's family name, the counter's type is given as `unknown`.
    const isCounter = type === 'counter' && withoutTotal !== name && !names.has(withoutTotal)
    const family = isCounter ? withoutTotal : name
    const shownType = isCounter || type !== 'counter' ? type : 'unknown'
    const lines = values.map((value) => line(name, value))
    return [`# TYPE ${family} ${shownType}`, `# HELP ${family} ${escaped(help)}`, ...lines].join('\n')
  })
  return `${families.join('\n')}\n# EOF\n`
}

function line(name: string, { metricName = name, labels, value, exemplar }: MetricValue): string {
  const sample = `${metricName}${labelSet(labels)} ${numberText(value)}`
  if (exemplar === undefined || exemplar === null) return sample
  const at = exemplar.timestamp === undefined ? '' : ` ${exemplar.timestamp}`
  return `${sample} # ${labelSet(exemplar.labelSet) || '{}'} ${numberText(exemplar.value)}${at}`
}

function labelSet(labels: MetricValue['labels']): string {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}="${escaped(String(value))}"`)
  return pairs.length === 0 ? '' : `{${pairs.join(',')}}`
}

function numberText(value: number): string {
  if (value === Infinity) return '+Inf'
  return value === -Infinity ? '-Inf' : String(value)
}

function escaped(text: string): string {
  return text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n').replaceAll('"', '\\"')
}
