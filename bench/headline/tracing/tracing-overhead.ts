import type { UpstreamCalls } from '../../gateway/upstream-process.ts'
import { ourCluster } from '../../our-cluster.ts'
import { runWrk } from '../../peers/wrk.ts'
import { BenchProcess } from '../../scale/bench-process.ts'
import { spreadOf } from '../../statistics.ts'
import { atMost, type Comparison, percent, type Row } from '../headline.ts'
import type { TracedProgramCalls, Tracing } from './traced-program.ts'

const share = 0.01
/** The code of sampled requests runs rarely, so V8 takes long to optimize it. */
const warmUpRounds = 10
const rounds = 12
const roundMs = 1_000
const connections = 32
const tracings = ['off', 'head', 'tail', 'sdk'] as const

type Program = BenchProcess<TracedProgramCalls>
/** Runs one round, and resolves with the number of operations. */
type Load = () => Promise<number>
/** Microseconds of CPU time for each operation. */
type Round = Record<Tracing, number>

/** CPU time of the same program with each kind of tracing. */
export async function measureOverhead(): Promise<Comparison> {
  const cluster = await ourCluster.start()
  const upstream = new BenchProcess<{ listen: UpstreamCalls['listen'] }>(
    new URL('../../gateway/upstream-process.js', import.meta.url),
  )
  try {
    const url = `althing://${(await cluster.target()).addresses.join(',')}`
    const upstreams = await upstream.ask('listen', 2)
    const setup = { url, share, collector: `http://${upstreams[0]}/` }
    const requests = await inTurns(async (program, tracing) => {
      const address = await program.ask('gateway', { ...setup, tracing, upstreams })
      const seconds = roundMs / 1_000
      return async () =>
        seconds * (await runWrk(`http://${address}/`, connections, seconds)).requestsPerSecond
    })
    const writes = await inTurns(async (program, tracing) => {
      await program.ask('client', { ...setup, tracing })
      return () => program.ask('put', roundMs)
    })
    return {
      summary: `CPU time with head sampling of ${percent(share)}`,
      rivals: ['tracing off', 'tail sampling', "OpenTelemetry's SDK"],
      rows: [...rowsOf('request through the gateway', requests), ...rowsOf('write to the store', writes)],
      method: [
        `CPU time of the traced process, with its export of spans. Medians of ${rounds} rounds, in turns.`,
      ],
    }
  } finally {
    upstream.kill()
    await cluster.stop()
  }
}

async function inTurns(start: (program: Program, tracing: Tracing) => Promise<Load>): Promise<Round[]> {
  const programs = tracings.map(
    (): Program => new BenchProcess(new URL('./traced-program.js', import.meta.url)),
  )
  try {
    const players = await Promise.all(
      tracings.map(async (tracing, i) => {
        const program = programs[i] as Program
        return { tracing, program, load: await start(program, tracing) }
      }),
    )
    const used = new Map<Program, number>()
    const found: Round[] = []
    while (found.length < warmUpRounds + rounds) {
      const round = { off: 0, head: 0, tail: 0, sdk: 0 }
      for (const { tracing, program, load } of found.length % 2 === 0 ? players : players.toReversed()) {
        // It is stopped between its turns, so it cannot put off work to a time that is not counted.
        signal(program, 'SIGCONT')
        const before = used.get(program) ?? 0
        const count = await load()
        const after = await program.ask('usedMicros', undefined)
        signal(program, 'SIGSTOP')
        used.set(program, after)
        round[tracing] = (after - before) / count
      }
      found.push(round)
    }
    return found.slice(warmUpRounds)
  } finally {
    for (const program of programs) program.kill()
  }
}

function signal({ pids }: Program, name: NodeJS.Signals): void {
  for (const pid of pids) process.kill(pid, name)
}

function rowsOf(what: string, found: readonly Round[]): Row[] {
  const micros = (tracing: Tracing): string =>
    `${spreadOf(found.map((round) => round[tracing])).median.toFixed(1)} µs`
  const more = (tracing: Tracing): number =>
    spreadOf(found.map((round) => round[tracing] / round.off - 1)).median
  return [
    { what, rivals: [micros('off'), micros('tail'), micros('sdk')], ours: micros('head') },
    {
      what: '  more',
      rivals: ['', percent(more('tail')), percent(more('sdk'))],
      ours: percent(more('head')),
      goal: atMost(more('head'), Math.min(0.05, more('sdk')), percent),
    },
  ]
}
