import type { Clock } from '../../../core/contracts/world.ts'
import type { BackgroundPlugin } from '../../../server/background-plugin.ts'
import type { MetricRegistry } from '../../../server/metrics/metric-registry.ts'
import { DiskStalls } from '../analysis/disk-stalls.ts'
import { CounterMetrics } from '../counters/counter-metrics.ts'
import { CounterTotals } from '../counters/counter-totals.ts'
import { CollectedLogger } from '../logs/collected-logger.ts'
import { sampledShare, Tracer } from '../tracing/tracer.ts'
import { LogStore } from './logs/log-store.ts'
import { NodeTelemetry } from './node-telemetry.ts'
import { CountStore } from './counts/count-store.ts'

/** The most counter series that a node keeps apart. */
const maxCounters = 2_000

/** Creates the stores of log lines, counters and request counts, and exposes the last two to Prometheus. */
export function createStores(clock: Clock, metrics: Pick<MetricRegistry, 'addCollector'>) {
  const figures = new CounterTotals(clock, maxCounters)
  const counts = new CountStore(clock)
  metrics.addCollector((registry) => {
    counts.register(registry)
    return new CounterMetrics(figures, registry)
  })
  return { logs: new LogStore({ clock }), figures, counts }
}

/** Makes a node keep traces, logs and counters, both its own and those that programs send. */
export const plugin: BackgroundPlugin = ({ id, clusterId }, given, metrics) => {
  const origin = { service: 'althing', instance: `node-${id}` }
  const stalls = new DiskStalls(given.clock, `node ${id}`)
  const stores = createStores(given.clock, metrics)
  return {
    wrapLogger: (logger) =>
      new CollectedLogger({ ...given, logger }, origin, (line) => stores.logs.add([line])),
    synced: (ms) => stalls.add(ms),
    start: async (node, world) => {
      // This traces the node's HTTP API. Its store operations are too short to be worth spans.
      const tracer: Tracer = new Tracer({
        world,
        ...origin,
        share: sampledShare,
        keep: (spans) => void telemetry.add(spans),
        chosen: (traceId) => telemetry.choose(traceId),
      })
      const onChosen = (traceId: string): void => tracer.choose(traceId)
      const telemetry = await NodeTelemetry.start({ ...stores, world, node, stalls, clusterId, onChosen })
      return {
        // Start tracing only now: before Node.js 24, the first traced operation slows every later promise, and
        // startup calls traced methods.
        started: () => tracer.start(),
        close: async () => {
          tracer.stop()
          await telemetry.close()
        },
      }
    },
  }
}
