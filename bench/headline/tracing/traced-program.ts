// A program with a gateway and a client of the store, whose tracing is switched on and off while it runs.
import { open } from '../../../src/blocks/althing.ts'
import { traceOperation } from '../../../src/core/contracts/tracing.ts'
import { startTracing } from '../../../src/blocks/telemetry/adapters/program-tracer.ts'
import { createNodeWorld } from '../../../src/world/node-world.ts'
import { nodeProxies } from '../../gateway/node-proxies.ts'
import { answerParent } from '../../scale/bench-process.ts'

export interface TracedProgramCalls {
  /** Resolves to the address of the gateway. */
  open(options: { readonly url: string; readonly upstreams: readonly string[] }): Promise<string>
  trace(isOn: boolean): Promise<void>
  /** Writes one after the other, with 16 under way, for so long; resolves to their number. */
  put(ms: number): Promise<number>
}

let althing: Awaited<ReturnType<typeof open>>
let tracer: ReturnType<typeof startTracing> | undefined

answerParent<TracedProgramCalls>({
  open: async ({ url, upstreams }) => {
    althing = await open(url)
    return await nodeProxies.althing(upstreams)
  },
  trace: async (isOn) => {
    await tracer?.close()
    const parts = { store: althing.raw, world: createNodeWorld({ dataFolder: '.' }), system: 'althing' }
    tracer = isOn ? startTracing({ ...parts, program: 'bench' }, {}) : undefined
  },
  put: async (ms) => {
    const endMs = performance.now() + ms
    let puts = 0
    const writer = async (_: unknown, key: number): Promise<void> => {
      for (; performance.now() < endMs; puts++)
        await traceOperation({ name: 'order', kind: 'server' }, () => althing.store.put(`bench/${key}`, puts))
    }
    await Promise.all(Array.from({ length: 16 }, writer))
    return puts
  },
})
