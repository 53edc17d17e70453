import { loadavg } from 'node:os'
import type { Figure } from '../figure.ts'
import type { EchoCalls } from '../gateway/echo-process.ts'
import { nodePeers, type RunningProxy, startProxies } from '../gateway/proxies.ts'
import type { UpstreamCalls } from '../gateway/upstream-process.ts'
import type { BenchOptions } from '../options.ts'
import { runWrk, wrkUnavailable } from '../peers/wrk.ts'
import { processorSeconds } from '../processor-time.ts'
import { type AreaResult, formatNumber, formatTable } from '../report.ts'
import { BenchProcess } from '../scale/bench-process.ts'
import { rounded, spreadOf } from '../statistics.ts'
import { resultOfFigures } from './id-figures.ts'

const connections = 64
const upstreamCount = 2
const warmupRequests = 20_000
const warmupSecondsMax = 8
const ownName = 'althing'

interface Sample {
  /** Requests, or messages echoed, per second of the proxy's processor time. */
  readonly perProcessorSecond: number
  readonly perSecond: number
  readonly p99Ms: number
}

type Load = (proxy: RunningProxy, seconds: number) => Promise<Omit<Sample, 'perProcessorSecond'>>
type Samples = ReadonlyMap<string, readonly Sample[]>

/** The gateway beside other proxies, before the same upstreams: the peer is the best one for Node.js in each round. */
export async function benchGateway(
  options: BenchOptions,
  print: (text: string) => void,
): Promise<AreaResult> {
  const problem = wrkUnavailable()
  if (problem !== undefined) throw new Error(problem)
  const loadAtStart = rounded(loadavg()[0] ?? 0)
  const upstream = new BenchProcess<{ listen: UpstreamCalls['listen'] }>(
    new URL('../gateway/upstream-process.js', import.meta.url),
  )
  const echoes = new BenchProcess<{ echo: EchoCalls['echo'] }>(
    new URL('../gateway/echo-process.js', import.meta.url),
  )
  const figures: Figure[] = []
  let proxies: readonly RunningProxy[] = []
  try {
    proxies = await startProxies(await upstream.ask('listen', upstreamCount))
    const requests = await inTurn(proxies, options, ({ address }, seconds) => plain(address, seconds))
    const requestsTitle = `requests, ${connections} connections`
    print(`\n${tableOf(requestsTitle, requests)}`)
    figures.push(...figuresOf(requestsTitle, requests))
    const speaksWebSocket = proxies.filter(({ name }) => !withoutWebSocket.has(name))
    const samples = await inTurn(speaksWebSocket, options, async ({ address }, seconds) => {
      const { messages, p99Ms } = await echoes.ask('echo', { address, connections, seconds })
      return { perSecond: messages / seconds, p99Ms }
    })
    const title = `WebSocket echoes, ${connections} connections`
    print(`\n${tableOf(title, samples)}`)
    figures.push(...figuresOf(title, samples))
  } finally {
    await Promise.all(proxies.map((proxy) => proxy.stop()))
    upstream.kill()
    echoes.kill()
  }
  const setup = {
    ours: 'createGateway with its defaults: sessions by consistent hashing, retries, ejection, metrics, recent routes',
    peer: `in each round the best of ${nodePeers.join(', ')}`,
    loadAtStart,
  }
  return resultOfFigures(options, figures, setup, print)
}

/** As started for this benchmark. */
const withoutWebSocket: ReadonlySet<string> = new Set(['fast-proxy', '@fastify/http-proxy', 'undici'])

async function plain(address: string, seconds: number): Promise<Omit<Sample, 'perProcessorSecond'>> {
  const { requestsPerSecond, p99Ms } = await runWrk(`http://${address}/`, connections, seconds)
  return { perSecond: requestsPerSecond, p99Ms }
}

/** All in each round, in the other order in every second one. */
async function inTurn(
  proxies: readonly RunningProxy[],
  { rounds, seconds }: BenchOptions,
  load: Load,
): Promise<Samples> {
  const found = new Map(proxies.map(({ name }) => [name, [] as Sample[]]))
  for (const proxy of proxies) await warmUp(proxy, load)
  for (let round = 0; round < rounds; round++)
    for (const proxy of round % 2 === 0 ? proxies : proxies.toReversed()) {
      const before = processorSeconds(proxy.pids)
      const report = await load(proxy, seconds)
      const used = processorSeconds(proxy.pids) - before
      found.get(proxy.name)?.push({ ...report, perProcessorSecond: (report.perSecond * seconds) / used })
    }
  return found
}

/** By requests, not by time: until the compiler of Node.js has seen enough, its work is most of what a busy machine shows. */
async function warmUp(proxy: RunningProxy, load: Load): Promise<void> {
  let served = 0
  for (let second = 0; second < warmupSecondsMax && served < warmupRequests; second++)
    served += (await load(proxy, 1)).perSecond
}

function figuresOf(title: string, samples: Samples): Figure[] {
  const values = (name: string, pick: keyof Sample) => (samples.get(name) ?? []).map((sample) => sample[pick])
  const own = (pick: keyof Sample) => values(ownName, pick)
  const best = (pick: keyof Sample, choose: (...values: number[]) => number) =>
    own(pick).map((_, round) =>
      choose(
        ...nodePeers.flatMap((name) => {
          const value = values(name, pick)[round]
          return value === undefined ? [] : [value]
        }),
      ),
    )
  const perProcessorSecond = own('perProcessorSecond')
  return [
    {
      name: `${title}, per CPU second`,
      unit: '/s',
      better: 'more',
      ours: perProcessorSecond,
      peer: best('perProcessorSecond', Math.max),
      goal: { must: 1.5 },
    },
    {
      name: `${title}, p99`,
      unit: 'ms',
      better: 'less',
      ours: own('p99Ms'),
      peer: best('p99Ms', Math.min),
      goal: { must: 1 },
    },
    ...(samples.has('nginx')
      ? [
          {
            name: `${title}, per CPU second, beside nginx`,
            unit: '/s',
            better: 'more' as const,
            ours: perProcessorSecond,
            peer: values('nginx', 'perProcessorSecond'),
          },
        ]
      : []),
  ]
}

function tableOf(title: string, samples: Samples): string {
  const median = (all: readonly Sample[], pick: keyof Sample) =>
    formatNumber(spreadOf(all.map((sample) => sample[pick])).median)
  return formatTable(
    [title, 'per CPU second', 'per second', 'p99 ms'],
    [...samples].map(([name, all]) => [
      name,
      median(all, 'perProcessorSecond'),
      median(all, 'perSecond'),
      median(all, 'p99Ms'),
    ]),
  )
}
