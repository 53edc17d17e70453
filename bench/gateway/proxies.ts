import { BenchProcess } from '../scale/bench-process.ts'
import { nativeProxyNames, startNativeProxy } from './native-proxies.ts'
import type { NodeProxyName } from './node-proxies.ts'
import type { ProxyCalls } from './proxy-process.ts'

export interface RunningProxy {
  readonly name: string
  /** `host:port` */
  readonly address: string
  readonly pids: readonly number[]
  stop(): Promise<void>
}

export const nodePeers: readonly NodeProxyName[] = [
  'http-proxy',
  'fast-proxy',
  '@fastify/http-proxy',
  'undici',
]

/** Ours first, then the others for Node.js, then the native ones that are installed: each in a process of its own. */
export async function startProxies(upstreams: readonly string[]): Promise<readonly RunningProxy[]> {
  const started: RunningProxy[] = []
  try {
    for (const name of ['althing', ...nodePeers] as const) started.push(await startNodeProxy(name, upstreams))
    for (const name of nativeProxyNames) {
      const proxy = await startNativeProxy(name, upstreams)
      if (proxy !== undefined) started.push(proxy)
    }
    return started
  } catch (error) {
    await Promise.all(started.map((proxy) => proxy.stop()))
    throw error
  }
}

export async function startNodeProxy(
  name: NodeProxyName,
  upstreams: readonly string[],
): Promise<RunningProxy> {
  const program = new BenchProcess<{ start: ProxyCalls['start'] }>(
    new URL('./proxy-process.js', import.meta.url),
  )
  const address = await program.ask('start', { name, upstreams })
  return { name, address, pids: program.pids, stop: async () => program.kill() }
}
