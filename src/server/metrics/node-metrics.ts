import { Counter, Histogram, Registry } from 'prom-client'
import type { BlockGauges, BlockMetrics } from './block-metrics.ts'
import {
  memberMetrics,
  type NodeGauges,
  type ProcessGauges,
  processMetrics,
  upkeepMetrics,
} from './cluster-metrics.ts'
import { DoorMeter } from './door-meter.ts'
import { type MetricValue, registerTable, type Sample } from '../../core/metrics/metric-table.ts'
import { type MetricsText, metricsText } from '../../core/metrics/metrics-text.ts'
import { OperationMeter } from './operation-meter.ts'

export interface NodeMetricsOptions extends ProcessGauges {
  /** Labels on every metric. */
  readonly labels: Readonly<Record<string, string>>
  /** Asked for once for each scrape. */
  gauges(): NodeGauges
}

/** Registers metrics whose names are known only at run time. */
interface Collector {
  /** Called before each scrape. */
  refresh(): void
}

/** From a fast disk or a busy memory to what a person would notice. */
const secondsBuckets = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5,
]

/** The metrics of one node, in a registry of their own. Names begin with `althing_`; `docs/reference/metrics.md` tells what each means. */
export class NodeMetrics {
  readonly #registry = new Registry()
  /** Of this process, once it is started. */
  readonly operations = new OperationMeter()
  readonly doors = new DoorMeter()
  readonly #proposals: Counter
  readonly #reads: Counter
  readonly #leaderChanges: Counter
  readonly #elections: Counter
  readonly #commit: Histogram
  readonly #apply: Histogram
  readonly #sync: Histogram
  readonly #requests: Counter<'route' | 'method' | 'status'>
  readonly #requestSeconds: Histogram<'route' | 'method'>
  readonly #options: NodeMetricsOptions
  readonly #collectors: Collector[] = []
  #now: NodeGauges | undefined
  #blocks: BlockGauges | undefined

  constructor(options: NodeMetricsOptions) {
    this.#options = options
    this.#registry.setDefaultLabels(options.labels)
    this.#proposals = this.#counter('raft_proposals_total', 'Commands that this node proposed as leader')
    this.#reads = this.#counter(
      'raft_reads_total',
      'Rounds of linearizable reads (read index) that this node asked for',
    )
    this.#leaderChanges = this.#counter(
      'raft_leader_changes_total',
      'Changes of the leader that this node saw',
    )
    this.#elections = this.#counter('raft_elections_total', 'Elections that this node started')
    this.#commit = this.#histogram(
      'raft_commit_seconds',
      "Time from appending a batch to the leader's log until it is applied",
    )
    this.#apply = this.#histogram(
      'raft_apply_seconds',
      'Time to apply a batch of committed entries to the store',
    )
    this.#sync = this.#histogram('disk_sync_seconds', 'Duration of disk syncs (fdatasync)')
    const registers = [this.#registry]
    this.#requests = new Counter({
      name: 'althing_http_requests_total',
      help: 'HTTP requests answered',
      labelNames: ['route', 'method', 'status'],
      registers,
    })
    this.#requestSeconds = new Histogram({
      name: 'althing_http_request_seconds',
      help: 'Time from receiving an HTTP request to sending the response headers',
      labelNames: ['route', 'method'],
      buckets: secondsBuckets,
      registers,
    })
    registerTable(this.#registry, memberMetrics, () => this.#now)
    registerTable(this.#registry, upkeepMetrics(), () => this.#now?.operations)
    registerTable(this.#registry, processMetrics, () => options)
    this.operations.register(this.#registry)
    this.doors.register(this.#registry)
  }

  addBlocks(blocks: readonly BlockMetrics[]): void {
    for (const { table } of blocks) registerTable(this.#registry, table, () => this.#blocks?.get(table))
  }

  addCollector(create: (registry: Registry) => Collector): void {
    this.#collectors.push(create(this.#registry))
  }

  proposed(commands: number): void {
    this.#proposals.inc(commands)
  }

  readAsked(): void {
    this.#reads.inc()
  }

  leaderChanged(): void {
    this.#leaderChanges.inc()
  }

  electionStarted(): void {
    this.#elections.inc()
  }

  committed(seconds: number): void {
    this.#commit.observe(seconds)
  }

  applied(seconds: number): void {
    this.#apply.observe(seconds)
  }

  synced(seconds: number): void {
    this.#sync.observe(seconds)
  }

  requestAnswered(route: string, method: string, status: number, seconds: number): void {
    this.#requests.inc({ route, method, status: String(status) })
    this.#requestSeconds.observe({ route, method }, seconds)
  }

  /** `blocks`: as of now, on the one node that tells of them. `accept`: the formats that the scraper takes. */
  async text(blocks?: BlockGauges, accept?: string): Promise<MetricsText> {
    this.#now = this.#options.gauges()
    this.#blocks = blocks
    for (const collector of this.#collectors) collector.refresh()
    return await metricsText(this.#registry, accept)
  }

  /** The present values of the metrics of these names; those of a histogram have its endings. */
  async samples(names: readonly string[], blocks?: BlockGauges): Promise<Sample[]> {
    this.#now = this.#options.gauges()
    this.#blocks = blocks
    for (const collector of this.#collectors) collector.refresh()
    const families = new Set(names.flatMap((name) => [name, name.replace(/_(bucket|sum|count)$/, '')]))
    const metrics = [...families].flatMap((name) => this.#registry.getSingleMetric(name) ?? [])
    const found = await Promise.all(metrics.map(async (metric) => await metric.get()))
    return found.flatMap(({ name: family, values }) =>
      (values as readonly MetricValue[]).flatMap(({ metricName: name = family, labels, value }) => {
        if (!names.includes(name)) return []
        const texts = Object.entries(labels).map(([label, text]) => [label, String(text)])
        return [{ name, value, labels: { ...this.#options.labels, ...Object.fromEntries(texts) } }]
      }),
    )
  }

  #counter(name: string, help: string): Counter {
    return new Counter({ name: `althing_${name}`, help, registers: [this.#registry] })
  }

  #histogram(name: string, help: string): Histogram {
    return new Histogram({
      name: `althing_${name}`,
      help,
      buckets: secondsBuckets,
      registers: [this.#registry],
    })
  }
}
