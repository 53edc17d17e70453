import { pause, pollUntil } from '../../../src/contracts/waiting.ts'
import { isEligible } from '../../../src/coordination/discovery/discovery-types.ts'
import { type Althing, open } from '../../../src/node/althing.ts'
import { createNodeWorld } from '../../../src/world/node-world.ts'
import { ourCluster } from '../../our-cluster.ts'
import { formatNumber } from '../../report.ts'
import { BenchProcess } from '../../scale/bench-process.ts'
import {
  atLeast,
  type Comparison,
  count,
  type Headline,
  main,
  percent,
  rowsOf,
  withoutOptions,
} from '../headline.ts'
import { type GatewayKind, ourGateway, plainGateway } from './gateways.ts'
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
  title: { en: 'Gateway', zh: '网关' },
  minutes: 2,
  prepare: withoutOptions(measureTraffic),
}

/** The same troubles of the same workers under the same load, behind each gateway in turn. */
async function measureTraffic(): Promise<Comparison> {
  const cluster = await ourCluster.start()
  try {
    const { addresses } = await cluster.target()
    const url = `althing://${addresses.join(',')}`
    const plain = await measure(plainGateway, url)
    const ours = await measure(ourGateway, url)
    return comparisonOf(plain, ours)
  } finally {
    await cluster.stop()
  }
}

async function measure(kind: GatewayKind, url: string): Promise<TrafficVerdict> {
  process.stderr.write(`${kind.name}, ${runMs / 1_000} s ...\n`)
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
    return judgeTraffic({ calls: await running, ends: workers.ends })
  } finally {
    clients.kill()
    workers.close()
    await noneLeft(althing)
    await althing.close()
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

/** The next run begins without the workers of this one. */
async function noneLeft(althing: Althing): Promise<void> {
  const areGone = async (): Promise<boolean> => (await althing.discovery.instances('shop')).length === 0
  await pollUntil(world, areGone, { everyMs: 100, timeoutMs: 60_000 })
}

function comparisonOf(plain: TrafficVerdict, ours: TrafficVerdict): Comparison {
  const row = rowsOf([plain], ours)
  const ms = (value: number): string => `${formatNumber(value)} ms`
  const opened = ({ webSockets, webSocketsFailed }: TrafficVerdict): number =>
    1 - webSocketsFailed / webSockets
  return {
    summary: { en: 'six workers come, go, crash and hang', zh: '六个工作进程加入、退出、崩溃和挂起' },
    naive: [{ en: plainGateway.name, zh: 'nginx，轮询' }],
    rows: [
      row(
        main("requests that stay on their session's worker", '留在会话所属工作进程的请求'),
        ({ kept }) => percent(kept),
        atLeast(ours.kept, 0.99, percent),
      ),
      row('  counting workers that ended', ({ keptRaw }) => percent(keptRaw)),
      row(
        main('WebSockets that succeed', '成功的 WebSocket'),
        (each) => percent(opened(each)),
        atLeast(opened(ours), 0.999, percent),
      ),
      row('  of', ({ webSockets }) => count(webSockets)),
      row('  broke off later', ({ webSocketsBroken }) => count(webSocketsBroken)),
      row('failed requests', ({ requestsFailed }) => count(requestsFailed)),
      row('  of', ({ requests }) => count(requests)),
      row('time of a request, median', ({ msMedian }) => ms(msMedian)),
      row('time of a request, p99', ({ msP99 }) => ms(msP99)),
    ],
    method: [...method, ...failuresOf('nginx', plain), ...failuresOf('Althing', ours)],
  }
}

function failuresOf(name: string, { failures }: TrafficVerdict): string[] {
  if (failures.size === 0) return []
  return [
    `Failures with ${name}: ${[...failures].map(([failure, times]) => `${times} × ${failure}`).join(', ')}.`,
  ]
}

const method = [
  `Six workers (real processes) serve ${load.clients} clients. Meanwhile three join, two leave, two are killed, one hangs and one is slow. Our gateway has the options hangAfter (2 s) and hedgeAfter (1 s), nginx its defaults.`,
  `A request or WebSocket stayed when the worker of the client's call before answered it. Calls whose worker had ended or was told to leave are not counted; the row below counts them as moves.`,
  `A WebSocket succeeded when it opened and its first message was answered within ${load.deadlineMs / 1_000} s. A request failed without a 2xx reply within that time.`,
]
