// A gateway or a client of the store, with one kind of tracing. Promise hooks leave a cost behind, so each kind has its own process.
import * as api from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-proto'
import {
  TracerProvider,
  BatchSpanProcessor,
  ParentBasedSampler,
  TraceIdRatioBasedSampler,
} from '@opentelemetry/sdk-trace'
import { open } from '../../../src/blocks/althing.ts'
import { trace } from '../../../src/blocks/telemetry/tracing/trace.ts'
import { nodeProxies } from '../../gateway/node-proxies.ts'
import { answerParent } from '../../scale/bench-process.ts'

export type Tracing = 'off' | 'head' | 'tail' | 'sdk'

export interface TracedSetup {
  readonly tracing: Tracing
  readonly share: number
  readonly url: string
  /** Where the SDK sends its spans. */
  readonly collector: string
}

let order: (key: string, value: number) => Promise<unknown>

function startSdk({ share, collector }: TracedSetup): api.Tracer {
  const sampler = new ParentBasedSampler({ root: new TraceIdRatioBasedSampler(share) })
  const spanProcessors = [new BatchSpanProcessor({ exporter: new OTLPTraceExporter({ url: collector }) })]
  api.context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
  api.trace.setGlobalTracerProvider(new TracerProvider({ sampler, spanProcessors }))
  return api.trace.getTracer('bench')
}

function openTraced({ url, tracing, share }: TracedSetup) {
  return open(url, { traces: (tracing === 'head' || tracing === 'tail') && { sampling: tracing, share } })
}

const calls = {
  /** Resolves with its address. The SDK cannot instrument the gateway's own HTTP parser, so it gets the spans through `traces.api`. */
  async gateway(setup: TracedSetup & { readonly upstreams: readonly string[] }) {
    if (setup.tracing === 'sdk') startSdk(setup)
    await (setup.tracing === 'sdk' ? open(setup.url, { traces: { api } }) : openTraced(setup))
    return await nodeProxies.althing(setup.upstreams)
  },
  /** The SDK makes the same two spans by itself, with our tracing off. */
  async client(setup: TracedSetup) {
    const { store } = await openTraced(setup)
    order = (key, value) => trace('order', () => store.put(key, value))
    if (setup.tracing !== 'sdk') return
    const tracer = startSdk(setup)
    const spanned = (name: string, work: () => Promise<unknown>): Promise<unknown> =>
      tracer.startActiveSpan(name, (span) => {
        const [result, end] = [work(), () => span.end()]
        result.then(end, end)
        return result
      })
    order = (key, value) => spanned('order', () => spanned('put', () => store.put(key, value)))
  },
  /** Resolves with the number of writes, of which 16 are in flight. */
  async put(ms: number) {
    const endMs = performance.now() + ms
    let puts = 0
    const writer = async (_: unknown, key: number): Promise<void> => {
      for (; performance.now() < endMs; puts++) await order(`bench/${key}`, puts)
    }
    await Promise.all(Array.from({ length: 16 }, writer))
    return puts
  },
  async usedMicros() {
    const { user, system } = process.cpuUsage()
    return user + system
  },
}

export type TracedProgramCalls = typeof calls
answerParent(calls)
