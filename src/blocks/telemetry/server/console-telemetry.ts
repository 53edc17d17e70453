import { itself } from '../../../cluster/operating/operator-calls.ts'
import type { Collector } from '../../../core/block/opened-store.ts'
import type { ConsoleHost } from '../../../server/http/http-plugin.ts'
import { NodeTelemetry } from './node-telemetry.ts'
import { createStores } from './telemetry-plugin.ts'

/** The call that accepts each kind of telemetry. */
const callOf = { traces: 'telemetry.add', logs: 'telemetry.logs.add', metrics: 'telemetry.figures.add' }

/** Keeps traces, logs and counters in a console's memory: those sent over OTLP, and those of its own process. */
export async function startConsoleTelemetry(host: ConsoleHost): Promise<{ close(): Promise<void> }> {
  const { world, calls, opened } = host
  const telemetry = await NodeTelemetry.start({
    ...createStores(world.clock, host.metrics),
    world,
    node: { id: 1, operators: calls, members: [], status: () => ({ members: [] }) },
    clusterId: host.name,
  })
  const collect: Collector = (signal, body) =>
    signal === 'counts'
      ? calls.call(['telemetry.counts.add', JSON.parse(Buffer.from(body).toString())], itself)
      : calls.call([callOf[signal], { body, format: 'protobuf' }], itself)
  const collectors = (opened.collectors ??= new Set()).add(collect)
  return {
    close: async () => {
      collectors.delete(collect)
      await telemetry.close()
    },
  }
}
