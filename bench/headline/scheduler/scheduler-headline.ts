import { parseArgs } from 'node:util'
import { wholeNumber } from '../../../src/cli/arguments.ts'
import { formatNumber } from '../../report.ts'
import { withWorkers } from '../../worker-pool.ts'
import { atLeast, atMost, type Comparison, count, type Headline, main, percent, rowsOf } from '../headline.ts'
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
const naive = [
  { en: 'one task a worker', zh: '每进程一个任务' },
  { en: 'two tasks a worker', zh: '每进程两个任务' },
] as const satisfies readonly { en: Placement; zh: string }[]

type Kind = keyof typeof loads

export const schedulerHeadline: Headline = {
  title: { en: 'Scheduler', zh: '调度器' },
  minutes: 7,
  options: '--seconds N (120), --simulated (1,000 workers)',
  prepare: (args) => {
    const options = { seconds: { type: 'string', default: '120' }, simulated: { type: 'boolean' } } as const
    const { values } = parseArgs({ args: [...args], options })
    const seconds = wholeNumber('--seconds', values.seconds)
    return () => measureScheduler(values.simulated === true ? 'simulated' : 'real', seconds)
  },
}

/** Eight real workers, or a thousand simulated ones, under each placement in turn. */
async function measureScheduler(kind: Kind, seconds: number): Promise<Comparison> {
  const all = new Map<Placement, MixFigures>()
  const run = kind === 'real' ? realMix : simulateMix
  for (const placement of [...naive.map(({ en }) => en), 'Althing' as const]) {
    process.stderr.write(`${placement} ...\n`)
    all.set(placement, await run(workerCounts[kind], placement, { seconds, load: loads[kind] }))
  }
  const workers = count(workerCounts[kind])
  return {
    summary: {
      en: `mixed tasks on ${workers} ${kind} workers for ${seconds} s`,
      zh: `${workers} 个${kind === 'real' ? '真实' : '模拟'}工作进程运行混合任务 ${seconds} 秒`,
    },
    naive,
    rows: rowsOfMixes(
      naive.map(({ en }) => all.get(en) as MixFigures),
      all.get('Althing') as MixFigures,
    ),
    method: [
      `${workers} ${kind} workers each have ${workerSize.cpu} cores and ${workerSize.memoryMiB} MiB. Tasks arrive at ${percent(loads[kind])} of their processor time, for ${seconds} s after a warm-up. A quarter of the tasks compute, a quarter fill memory, and half mostly wait.`,
      'The naive pools run a fixed number of tasks on each worker. Althing places tasks by what they need.',
      'Utilisation is the processor time of the workers and their tasks, as a share of what they may use. Useful work counts only the work of completed tasks. Tasks that still wait at the end count with their wait so far.',
      `The goals are ${goals.wait} times the wait and ${goals.throughput} times the throughput of the better naive pool.`,
    ],
    json: Object.fromEntries(all),
  }
}

function rowsOfMixes(pools: readonly MixFigures[], ours: MixFigures): Comparison['rows'] {
  const row = rowsOf(pools, ours)
  const wait = (seconds: number): string => `${formatNumber(seconds)} s`
  const waitMost = goals.wait * Math.min(...pools.map(({ waitSeconds }) => waitSeconds))
  const rateLeast = goals.throughput * Math.max(...pools.map(({ perSecond }) => perSecond))
  return [
    row(
      main('utilisation', '利用率'),
      (each) => percent(each.utilisation),
      atLeast(ours.utilisation, goals.utilisation, percent),
    ),
    row('useful work', (each) => percent(each.useful)),
    row(
      main('mean wait', '平均等待时间'),
      (each) => wait(each.waitSeconds),
      atMost(ours.waitSeconds, waitMost, wait),
    ),
    row(
      main('tasks a second', '每秒完成的任务'),
      (each) => formatNumber(each.perSecond),
      atLeast(ours.perSecond, rateLeast, formatNumber),
    ),
  ]
}
