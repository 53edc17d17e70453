import { Counter, Histogram } from 'prom-client'
import { MetricRegistry } from '../../server/metrics/metric-registry.ts'
import {
  memberMetrics,
  type NodeGauges,
  type ProcessGauges,
  processMetrics,
  upkeepMetrics,
} from './cluster-metrics.ts'
import { EndpointMeter } from '../../server/metrics/endpoint-meter.ts'
import { registerTable } from '../../core/metrics/metric-table.ts'
import { OperationMeter } from './operation-meter.ts'

export interface NodeMetricsOptions extends ProcessGauges {
  /** Labels on every metric. */
  readonly labels: Readonly<Record<string, string>>
  /** Called once for each scrape. */
  gauges(): NodeGauges
}

/** From the latency of a fast disk up to a delay that a person notices. */
const secondsBuckets = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5,
]

/** The Prometheus metrics of one node. `docs/reference/metrics.md` explains each. */
export class NodeMetrics extends MetricRegistry {
  /** Times the blocks' operations in this process, once it is started. */
  readonly operations = new OperationMeter()
  readonly endpoints = new EndpointMeter()
  readonly proposals = this.#counter('raft_proposals_total', 'Commands that this node proposed as leader')
  readonly reads = this.#counter(
    'raft_reads_total',
    'Leadership checks (Raft read index) that this node requested to serve linearizable reads',
  )
  readonly leaderChanges = this.#counter(
    'raft_leader_changes_total',
    'Changes of the leader that this node saw',
  )
  readonly elections = this.#counter('raft_elections_total', 'Elections that this node started')
  readonly commitSeconds = this.#histogram(
    'raft_commit_seconds',
    "Time from appending a batch to the leader's log until it is applied",
  )
  readonly applySeconds = this.#histogram(
    'raft_apply_seconds',
    'Time to apply a batch of committed entries to the store',
  )
  readonly syncSeconds = this.#histogram('disk_sync_seconds', 'Duration of disk syncs (fdatasync)')
  readonly #requests: Counter<'route' | 'method' | 'status'>
  readonly #requestSeconds: Histogram<'route' | 'method'>
  #gauges: NodeGauges | undefined

  constructor(options: NodeMetricsOptions) {
    super(options.labels)
    this.addCollector(() => ({ refresh: () => void (this.#gauges = options.gauges()) }))
    const registers = [this.registry]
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
    registerTable(this.registry, memberMetrics, () => this.#gauges)
    registerTable(this.registry, upkeepMetrics(), () => this.#gauges?.operations)
    registerTable(this.registry, processMetrics, () => options)
    this.operations.register(this.registry)
    this.endpoints.register(this.registry)
  }

  requestAnswered(route: string, method: string, status: number, seconds: number): void {
    this.#requests.inc({ route, method, status: String(status) })
    this.#requestSeconds.observe({ route, method }, seconds)
  }

  #counter(name: string, help: string): Counter {
    return new Counter({ name: `althing_${name}`, help, registers: [this.registry] })
  }

  #histogram(name: string, help: string): Histogram {
    const registers = [this.registry]
    return new Histogram({ name: `althing_${name}`, help, buckets: secondsBuckets, registers })
  }
}
