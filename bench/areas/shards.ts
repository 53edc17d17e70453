import { availableParallelism, loadavg } from 'node:os'
import { redisUnavailable } from '../../test/engines/servers/redis-server.ts'
import { replications } from '../../src/core/contracts/shards.ts'
import type { LoadTarget } from '../cluster.ts'
import { type Figure, headlineOf, reportOf, tableOfFigures } from '../figure.ts'
import type { ClosedLoopRequest } from '../load/load.ts'
import { runLoad } from '../load/run-load.ts'
import type { BenchOptions } from '../options.ts'
import { startOurs } from '../our-cluster.ts'
import type { AreaResult } from '../report.ts'
import { rounded } from '../statistics.ts'
import { startRedisCluster } from '../shards/redis-cluster.ts'
import { secondHalf } from '../shards/shard-drivers.ts'
import { benchSimulatedMachines } from '../shards/simulated-machines.ts'

interface Row {
  readonly name: string
  readonly operation: ClosedLoopRequest['operation']
  /** The query of our URL. */
  readonly shards: string
  readonly hasPeer: boolean
}

/** Servers that run at the same time, and what is measured on them. */
interface Stage {
  readonly nodes: number
  readonly copies: number
  readonly rows: readonly Row[]
}

const singleKeys = ['put', 'get'] as const

/** A process for each shard on both sides, so that both can use as many cores. */
const byShards = [1, 2, 4, 8].map(
  (count): Stage => ({
    nodes: count,
    copies: 1,
    rows: singleKeys.map((operation) => ({
      name: `${operation}, ${count} ${count === 1 ? 'shard' : 'shards'}, one copy`,
      operation,
      shards: `shards=keys&count=${count}&replicas=1`,
      hasPeer: true,
    })),
  }),
)

const byStyle: Stage = {
  nodes: 3,
  copies: 3,
  rows: [
    ...replications.flatMap((replication) =>
      singleKeys.map((operation) => ({
        name: `${operation}, 3 shards, three copies, ${replication}`,
        operation,
        shards: `shards=${replication}&count=3&replicas=3&replication=${replication}`,
        hasPeer: replication === 'raft',
      })),
    ),
    ...[
      ['one shard', 'shards=together&count=1'],
      ['two shards', `shards=apart&by=range&boundaries=${secondHalf}`],
    ].map(([where, shards]) => ({
      name: `transaction of two puts in ${where}, raft`,
      operation: 'put-two' as const,
      shards: `${shards}&replicas=3`,
      hasPeer: false,
    })),
  ],
}

/** Single keys with values of 256 bytes by number of shards and by style, beside Redis Cluster; then many machines in the simulator. */
export async function benchShards(options: BenchOptions, print: (text: string) => void): Promise<AreaResult> {
  const loadAtStart = rounded(loadavg()[0] ?? 0)
  const figures: Figure[] = []
  for (const stage of [...byShards, byStyle]) figures.push(...(await measure(stage, options)))
  print(`\n${tableOfFigures(figures)}\n`)
  const simulated = options.only === 'peer' ? undefined : await benchSimulatedMachines(print)
  const headline = figures.find(({ name }) => name.startsWith('put, 4 shards')) as Figure
  const unequal = 'with one copy as durable as ours; with three it answers before a replica has the write'
  return {
    area: 'shards',
    ...headlineOf(headline),
    setup: {
      headline: headline.name,
      rounds: options.rounds,
      clients: options.clients[0],
      cores: availableParallelism(),
      loadAtStart,
      ours: 'a node for each shard; each write synced before the answer, by as many copies as its style asks for',
      peer: `Redis Cluster with ioredis, ${redisUnavailable() ?? `appendfsync always: ${unequal}`}`,
      figures: figures.map(reportOf),
      simulated,
    },
  }
}

async function measure({ nodes, copies, rows }: Stage, options: BenchOptions): Promise<Figure[]> {
  const { only, rounds } = options
  const ours = only === 'peer' ? undefined : await startOurs(nodes)
  let peer: Awaited<ReturnType<typeof startRedisCluster>> | undefined
  try {
    if (only !== 'ours' && redisUnavailable() === undefined) peer = await startRedisCluster(nodes, copies)
    const target = await ours?.target()
    const figures = rows.map((row) => ({ row, ours: [] as number[], peer: [] as number[] }))
    for (let round = 0; round < rounds; round++)
      for (const { row, ...rates } of figures) {
        const sides: [number[], LoadTarget][] = []
        if (target !== undefined) sides.push([rates.ours, { ...target, shards: row.shards }])
        if (peer !== undefined && row.hasPeer)
          sides.push([rates.peer, { kind: 'redis-cluster', addresses: [peer.address] }])
        for (const [values, side] of round % 2 === 0 ? sides : sides.toReversed())
          values.push(await rateOf(side, row, options))
      }
    return figures.map(({ row, ...rates }) => ({ name: row.name, unit: 'calls/s', better: 'more', ...rates }))
  } finally {
    await Promise.all([ours?.stop(), peer?.stop()])
  }
}

async function rateOf(target: LoadTarget, { name, operation }: Row, options: BenchOptions): Promise<number> {
  const { operationsPerSecond, failures, failure } = await runLoad({
    kind: 'closed-loop',
    target,
    operation,
    clients: options.clients[0] as number,
    warmupMs: 1_500,
    measuredMs: 1_000 * options.seconds,
    keysPerClient: 500,
    valueBytes: 256,
  })
  // A busy machine makes calls time out, and convergent styles do not send a write again. Only successes count.
  if (failures > 0)
    process.stderr.write(`${name}: ${failures} calls to ${target.kind} failed, such as: ${failure}\n`)
  return operationsPerSecond
}
