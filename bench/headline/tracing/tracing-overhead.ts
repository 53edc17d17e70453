import { ourCluster } from '../../our-cluster.ts'
import type { UpstreamCalls } from '../../gateway/upstream-process.ts'
import { runWrk } from '../../peers/wrk.ts'
import { processorSeconds } from '../../processor-time.ts'
import { BenchProcess } from '../../scale/bench-process.ts'
import { spreadOf } from '../../statistics.ts'
import { atMost, type Comparison, percent, type Row } from '../headline.ts'
import type { TracedProgramCalls } from './traced-program.ts'

const rounds = 12
const roundMs = 3_000
const connections = 32

/** Processor time of the same program with tracing off and on, in turns. */
export async function measureOverhead(): Promise<Comparison> {
  const cluster = await ourCluster.start()
  const upstream = new BenchProcess<{ listen: UpstreamCalls['listen'] }>(
    new URL('../../gateway/upstream-process.js', import.meta.url),
  )
  const program = new BenchProcess<TracedProgramCalls>(new URL('./traced-program.js', import.meta.url))
  try {
    const url = `althing://${(await cluster.target()).addresses.join(',')}`
    const address = await program.ask('open', { url, upstreams: await upstream.ask('listen', 2) })
    const requests = async (): Promise<number> => {
      const { requestsPerSecond } = await runWrk(`http://${address}/`, connections, roundMs / 1_000)
      return (requestsPerSecond * roundMs) / 1_000
    }
    const rows: Row[] = []
    for (const [name, load] of [
      ['request through the gateway', requests],
      ['write to the store', () => program.ask('put', roundMs)],
    ] as const)
      rows.push(...rowsOfLoad(name, await inTurns(program, load)))
    return {
      summary: 'processor time with tracing off and on',
      rivals: ['tracing off'],
      rows,
      method: [
        `Processor time of one program, with tracing off and on in turns. Medians of ${rounds} rounds.`,
      ],
    }
  } finally {
    program.kill()
    upstream.kill()
    await cluster.stop()
  }
}

interface Round {
  readonly off: number
  readonly on: number
}

/** Microseconds of processor time for each operation. */
async function inTurns(
  program: BenchProcess<TracedProgramCalls>,
  load: () => Promise<number>,
): Promise<readonly Round[]> {
  const measure = async (isOn: boolean): Promise<number> => {
    await program.ask('trace', isOn)
    const before = processorSeconds(program.pids)
    const count = await load()
    return (1e6 * (processorSeconds(program.pids) - before)) / count
  }
  // The compiler of Node.js sees both ways first.
  for (let round = 0; round < 4; round++) await measure(round % 2 === 0)
  const found: Round[] = []
  for (let round = 0; round < rounds; round++) {
    const isOnFirst = round % 2 === 0
    const first = await measure(isOnFirst)
    const second = await measure(!isOnFirst)
    found.push(isOnFirst ? { on: first, off: second } : { on: second, off: first })
  }
  return found
}

function rowsOfLoad(name: string, found: readonly Round[]): Row[] {
  const off = spreadOf(found.map((round) => round.off)).median
  const on = spreadOf(found.map((round) => round.on)).median
  const more = spreadOf(found.map((round) => round.on / round.off - 1)).median
  const micros = (value: number): string => `${value.toFixed(0)} µs`
  return [
    { what: name, rivals: [micros(off)], ours: micros(on) },
    { what: '  more', rivals: [''], ours: percent(more), goal: atMost(more, 0.03, percent) },
  ]
}
