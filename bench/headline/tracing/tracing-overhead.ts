import { ourCluster } from '../../our-cluster.ts'
import type { UpstreamCalls } from '../../gateway/upstream-process.ts'
import { runWrk } from '../../peers/wrk.ts'
import { processorSeconds } from '../../processor-time.ts'
import { formatTable } from '../../report.ts'
import { BenchProcess } from '../../scale/bench-process.ts'
import { spreadOf } from '../../statistics.ts'
import type { TracedProgramCalls } from './traced-program.ts'

const rounds = 12
const roundMs = 3_000
const connections = 32

/** Processor time of the same program with tracing off and on, in turns; returns the table. */
export async function measureOverhead(): Promise<string> {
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
    const rows: string[][] = []
    for (const [name, load] of [
      ['request through the gateway', requests],
      ['write to the store', () => program.ask('put', roundMs)],
    ] as const)
      rows.push(rowOf(name, await inTurns(program, load)))
    return formatTable(['processor time', 'off', 'on', 'more', 'goal', 'met'], rows)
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

function rowOf(name: string, found: readonly Round[]): string[] {
  const off = spreadOf(found.map((round) => round.off)).median
  const on = spreadOf(found.map((round) => round.on)).median
  const more = spreadOf(found.map((round) => round.on / round.off - 1)).median
  const micros = (value: number): string => `${value.toFixed(0)} µs`
  return [name, micros(off), micros(on), `${(100 * more).toFixed(1)} %`, '3.0 %', more <= 0.03 ? 'yes' : 'NO']
}
