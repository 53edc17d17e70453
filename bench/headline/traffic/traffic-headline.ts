import { pause, pollUntil } from '../../../src/core/contracts/waiting.ts'
import { isEligible } from '../../../src/blocks/discovery/discovery-types.ts'
import { type Althing, open } from '../../../src/blocks/althing.ts'
import { createNodeWorld } from '../../../src/world/node-world.ts'
import { ourCluster } from '../../our-cluster.ts'
import { formatNumber } from '../../report.ts'
import { BenchProcess } from '../../scale/bench-process.ts'
import {
  atLeast,
  type Comparison,
  count,
  type Headline,
  percent,
  rowsOf,
  withoutOptions,
} from '../headline.ts'
import { type GatewayKind, ourGateway, timeouts } from './gateways.ts'
import { haproxy } from './haproxy.ts'
import { nginx } from './nginx.ts'
import type { ClientsCalls } from './traffic-clients.ts'
import { judgeTraffic, type TrafficVerdict } from './traffic-judge.ts'
import { Workers } from './workers.ts'

const load = { clients: 100, pauseMs: 500, deadlineMs: 5_000 } as const

/** One after the other, from the first second on. Each takes the time until the next. */
const script: readonly {
  readonly forMs: number
  readonly what: string
  run(workers: Workers): Promise<void> | void
}[] = [
  { forMs: 3_000, what: 'all is well', run: () => {} },
  { forMs: 3_000, what: 'g joins', run: (workers) => workers.join('g') },
  { forMs: 4_000, what: 'a leaves', run: (workers) => workers.leave('a') },
  { forMs: 4_000, what: 'b crashes', run: (workers) => workers.crash('b') },
  { forMs: 3_000, what: 'h joins', run: (workers) => workers.join('h') },
  { forMs: 7_000, what: 'c hangs for 4 s', run: (workers) => workers.hang('c', 4_000) },
  {
    forMs: 6_000,
    what: 'd answers 300 ms later for 4 s',
    run: (workers) => workers.slowDown('d', { delayMs: 300, forMs: 4_000 }),
  },
  { forMs: 4_000, what: 'e crashes', run: (workers) => workers.crash('e') },
  { forMs: 3_000, what: 'i joins', run: (workers) => workers.join('i') },
  { forMs: 4_000, what: 'f leaves', run: (workers) => workers.leave('f') },
]
const firstWorkers = ['a', 'b', 'c', 'd', 'e', 'f'] as const
const runMs = script.reduce((sum, { forMs }) => sum + forMs, 0)

const world = createNodeWorld({ dataFolder: 'unused' })

export const trafficHeadline: Headline = {
  title: { en: 'Session affinity', zh: '会话保持' },
  minutes: 2.5,
  prepare: withoutOptions(measureTraffic),
}

type Verdict = TrafficVerdict & Pick<GatewayKind, 'name'>

/** The same faults under the same load, behind each gateway in turn. */
async function measureTraffic(): Promise<Comparison> {
  const rivals: Verdict[] = []
  for (const kind of [nginx(), haproxy()]) rivals.push(await measure(kind))
  return comparisonOf(rivals, await measure(ourGateway))
}

async function measure(kind: GatewayKind): Promise<Verdict> {
  process.stderr.write(`${kind.name.en}, ${runMs / 1_000} s ...\n`)
  const cluster = await ourCluster.start()
  const url = `althing://${(await cluster.target()).addresses.join(',')}`
  const althing = await open(url)
  const workers = new Workers(world, url)
  const clients = new BenchProcess<ClientsCalls>(new URL('./traffic-clients.js', import.meta.url))
  try {
    await Promise.all(firstWorkers.map((id) => workers.join(id)))
    await allHealthy(althing, firstWorkers.length)
    const gateway = await kind.open(althing, url)
    const running = clients.ask('run', { ...load, gateway: gateway.address, runMs })
    await Promise.all([running, play(workers)])
    await gateway.close()
    return { name: kind.name, ...judgeTraffic({ calls: await running, ends: workers.ends }) }
  } finally {
    clients.kill()
    workers.close()
    await althing.close()
    await cluster.stop()
  }
}

async function play(workers: Workers): Promise<void> {
  const steps: Promise<void>[] = []
  for (const { forMs, what, run } of script) {
    process.stderr.write(`  ${what}\n`)
    steps.push(Promise.resolve(run(workers)))
    await pause(world, forMs)
  }
  await Promise.all(steps)
}

async function allHealthy(althing: Althing, workers: number): Promise<void> {
  const are = async (): Promise<boolean> =>
    (await althing.discovery.instances('shop')).filter(isEligible).length === workers
  if (!(await pollUntil(world, are, { everyMs: 100, timeoutMs: 60_000 })))
    throw new Error('the workers did not become healthy within 60 s')
}

function comparisonOf(rivals: readonly Verdict[], ours: Verdict): Comparison {
  const row = rowsOf(rivals, ours)
  const ms = (value: number): string => `${formatNumber(value)} ms`
  const opened = ({ webSockets, webSocketsFailed }: TrafficVerdict): number =>
    1 - webSocketsFailed / webSockets
  return {
    summary: `${load.clients} clients call six workers, while three join, two leave, two crash, one hangs and one slows down`,
    rivals: rivals.map(({ name }) => name.en),
    rows: [
      row('session affinity', ({ kept }) => percent(kept), atLeast(ours.kept, 0.99, percent)),
      row('  including forced moves', ({ keptRaw }) => percent(keptRaw)),
      row('successful WebSockets', (each) => percent(opened(each)), atLeast(opened(ours), 0.999, percent)),
      row('  of', ({ webSockets }) => count(webSockets)),
      row('  dropped later', ({ webSocketsBroken }) => count(webSocketsBroken)),
      row('failed requests', ({ requestsFailed }) => count(requestsFailed)),
      row('  of', ({ requests }) => count(requests)),
      row('latency, median', ({ msMedian }) => ms(msMedian)),
      row('latency, p99', ({ msP99 }) => ms(msP99)),
    ],
    method: [...method, ...[...rivals, ours].flatMap(failuresOf)],
  }
}

function failuresOf({ name, failures }: Verdict): string[] {
  if (failures.size === 0) return []
  return [
    `Failures with ${name.en}: ${[...failures].map(([failure, times]) => `${times} × ${failure}`).join(', ')}.`,
  ]
}

const method = [
  `All gateways get the same health-checked list of workers: nginx by graceful reload, HAProxy through its runtime API. Each tries another worker after ${timeouts.hedgeAfter} for a request and ${timeouts.hangAfter} for a WebSocket handshake. The rivals retry, while Althing hedges.`,
  `Session affinity is the share of calls served by the same worker as the client's previous call. A move is forced if that worker has left or crashed. A call fails without a successful reply within ${load.deadlineMs / 1_000} s.`,
]
