import { parseArgs } from 'node:util'
import { wholeNumber } from '../../../src/cli/arguments.ts'
import { formatNumber } from '../../report.ts'
import { withWorkers } from '../../worker-pool.ts'
import { atLeast, atMost, type Comparison, count, type Headline, percent, rowsOf } from '../headline.ts'
import { simulateMix } from './simulated-fleet.ts'
import { type MixFigures, type MixOptions, type Placement, runMix, workerSize } from './task-mix.ts'

const goals = { utilisation: 0.92, wait: 0.2, throughput: 2.5 }
/** Real workers also spend time on themselves, and on two cores the store takes its part out of their caps. */
const loads = { real: 0.85, simulated: 0.97 }

function realMix(workers: number, placement: Placement, options: MixOptions): Promise<MixFigures> {
  const args = [
    new URL('./real-tasks.js', import.meta.url).href,
    '--cpu',
    String(workerSize.cpu),
    '--memory',
    `${workerSize.memoryMiB}MiB`,
  ]
  return withWorkers(workers, args, ({ althing: { world, compute }, workers: groups }) => {
    const usedMs = (): number => groups.reduce((sum, group) => sum + (group.use()?.cpuMs ?? Number.NaN), 0)
    return runMix({ world, compute, workers, usedMs }, placement, options)
  })
}

const workerCounts = { real: 8, simulated: 1_000 }
const slotCandidates = [1, 2, 3, 4, 5, 6, 8]

type Kind = keyof typeof loads

export const schedulerHeadline: Headline = {
  title: { en: 'Scheduler', zh: '调度器' },
  minutes: 5,
  options: '--seconds N (120), --slots N[,N] (the best in a simulated sweep), --simulated (1,000 workers)',
  prepare: (args) => {
    const options = {
      seconds: { type: 'string', default: '120' },
      slots: { type: 'string' },
      simulated: { type: 'boolean' },
    } as const
    const { values } = parseArgs({ args: [...args], options })
    const seconds = wholeNumber('--seconds', values.seconds)
    const slots = values.slots?.split(',').map((each) => wholeNumber('--slots', each))
    return () => measureScheduler(values.simulated === true ? 'simulated' : 'real', seconds, slots)
  },
}

interface Pool extends MixFigures {
  readonly slots: number
}

async function sweep(
  candidates: readonly number[],
  run: (slots: number) => Promise<MixFigures>,
): Promise<Pool[]> {
  const pools: Pool[] = []
  for (const slots of candidates) pools.push({ slots, ...(await run(slots)) })
  return pools
}

function fastest(pools: readonly Pool[]): Pool {
  return pools.reduce((a, b) => (b.perSecond > a.perSecond ? b : a))
}

/** Eight real workers, or a thousand simulated ones, under each placement in turn. */
async function measureScheduler(kind: Kind, seconds: number, given?: readonly number[]): Promise<Comparison> {
  const options = { seconds, load: loads[kind] }
  const run = (placement: Placement): Promise<MixFigures> => {
    process.stderr.write(`${placement === 'Althing' ? placement : `${placement} slots`} ...\n`)
    return (kind === 'real' ? realMix : simulateMix)(workerCounts[kind], placement, options)
  }
  const simulated = await sweep(slotCandidates, (slots) => simulateMix(workerCounts.real, slots, options))
  const pools = await sweep(given ?? [fastest(simulated).slots], run)
  const ours = await run('Althing')
  const rate = ({ perSecond }: MixFigures): string => formatNumber(perSecond)
  return {
    summary: `mixed tasks on ${count(workerCounts[kind])} ${kind} workers for ${seconds} s`,
    rivals: pools.map(({ slots }) => `${slots}-slot workers`),
    rows: rowsOfMixes(pools, ours),
    method: [
      `Each worker has ${workerSize.cpu} cores and ${workerSize.memoryMiB} MiB, and the offered load is ${percent(loads[kind])} of their CPU. A quarter of the tasks are CPU-bound, a quarter memory-bound and half I/O-bound. Althing places tasks by their declared resource requests.`,
      `The rival has a fixed number of slots per worker${given === undefined ? ': the best in a simulated sweep' : ''}. In the simulator, ${slotCandidates.join(' / ')} slots complete ${simulated.map(rate).join(' / ')} tasks per second. A worker that runs out of memory kills a task, which is retried.`,
      `Utilisation is all CPU time as a share of the quota; useful work counts only completed tasks. Tasks still queued at the end count with their wait so far. The goals are ${goals.wait} times the wait and ${goals.throughput} times the throughput of the best rival.`,
    ],
    json: { pools, Althing: ours },
  }
}

function rowsOfMixes(pools: readonly MixFigures[], ours: MixFigures): Comparison['rows'] {
  const row = rowsOf(pools, ours)
  const wait = (seconds: number): string => `${formatNumber(seconds)} s`
  const waitMost = goals.wait * Math.min(...pools.map(({ waitSeconds }) => waitSeconds))
  const rateLeast = goals.throughput * Math.max(...pools.map(({ perSecond }) => perSecond))
  return [
    row(
      'utilisation',
      (each) => percent(each.utilisation),
      atLeast(ours.utilisation, goals.utilisation, percent),
    ),
    row('useful work', (each) => percent(each.useful)),
    row('mean queue wait', (each) => wait(each.waitSeconds), atMost(ours.waitSeconds, waitMost, wait)),
    row(
      'tasks per second',
      (each) => formatNumber(each.perSecond),
      atLeast(ours.perSecond, rateLeast, formatNumber),
    ),
  ]
}
