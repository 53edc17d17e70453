// The metrics reference, from a scrape of the registries of a node and a gateway.
import { Registry } from 'prom-client'
import { gatewayMetrics, serviceMetrics } from '../../../src/blocks/gateway/server/gateway-metrics.ts'
import { CountStore } from '../../../src/blocks/telemetry/server/counts/count-store.ts'
import {
  memberMetrics,
  processMetrics,
  upkeepMetrics,
} from '../../../src/programs/metrics/cluster-metrics.ts'
import { NodeMetrics } from '../../../src/programs/metrics/node-metrics.ts'
import { inlineCode, paragraphs } from './markup.ts'
import { meteredKeys, metricNotes, metricSections } from './metric-notes.ts'
import { loadBlockMetrics } from '../../../src/programs/load-plugins.ts'

export interface DescribedMetric {
  /** Without `althing_`. */
  readonly name: string
  /** The name with its labels: `queue_jobs{queue,state}`. */
  readonly key: string
  readonly type: string
  readonly help: string
}

export async function allMetrics(): Promise<DescribedMetric[]> {
  const blocks = await loadBlockMetrics()
  const node = new NodeMetrics({
    labels: {},
    version: '',
    // A table without a source has no values, but still describes its metrics.
    gauges: () => undefined as never,
    findings: () => [],
    loopDelay: () => ({ meanMs: 0, p50Ms: 0, p99Ms: 0, maxMs: 0 }),
  })
  node.addBlocks(blocks)
  const applications = new Registry()
  new CountStore({ monotonicMs: () => 0, wallMs: () => 0 }).register(applications)
  const scrape = `${await applications.metrics()}\n${(await node.text()).text}\n${await gatewayMetrics(
    () => [],
    () => 0,
  ).metrics()}`
  const tables = [
    memberMetrics,
    upkeepMetrics(),
    processMetrics,
    serviceMetrics,
    ...blocks.map((block) => block.table),
  ]
  const keys = [...meteredKeys, ...tables.flatMap((each) => Object.keys(each))]
  return [...scrape.matchAll(/^# HELP althing_(\w+) (.*)\n# TYPE \w+ (\w+)/gm)].map(
    ([, name = '', help = '', type = '']) => ({
      name,
      help,
      type,
      key: keys.find((key) => key.startsWith(`${name}{`)) ?? name,
    }),
  )
}

export function metricReference(metrics: readonly DescribedMetric[]): string {
  return paragraphs(
    metricSections.flatMap(([title, , introduction], index) => {
      const rows = metrics
        .filter(({ name }) => metricSections.findIndex(([, names]) => names.test(name)) === index)
        .map(
          ({ name, key, type, help }) =>
            `- ${inlineCode(`althing_${key}`)} (${type})\n\n  ${help}. ${metricNotes[name] ?? ''}`,
        )
      return [`## ${title}`, introduction, ...rows]
    }),
  )
}
