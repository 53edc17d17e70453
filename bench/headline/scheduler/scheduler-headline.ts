import { parseArgs } from 'node:util'
import { wholeNumber } from '../../../src/cli/arguments.ts'
import { formatNumber, formatTable } from '../../report.ts'
import { withWorkers } from '../../worker-pool.ts'
import { simulateMix } from './simulated-fleet.ts'
import {
  type MixFigures,
  type MixOptions,
  type Placement,
  placements,
  runMix,
  workerSize,
} from './task-mix.ts'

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

/** Eight real workers, or a thousand simulated ones, under each placement in turn. Sets the exit code to 1 if a goal is missed. */
export async function measureScheduler(args: readonly string[]): Promise<string> {
  const options = {
    seconds: { type: 'string', default: '120' },
    simulated: { type: 'boolean' },
    json: { type: 'boolean' },
  } as const
  const { values } = parseArgs({ args: [...args], options })
  const mix = {
    seconds: wholeNumber('--seconds', values.seconds),
    load: values.simulated === true ? loads.simulated : loads.real,
  }
  const all = new Map<string, MixFigures>()
  for (const placement of Object.keys(placements) as Placement[]) {
    process.stderr.write(`${placement} ...\n`)
    all.set(
      placement,
      await (values.simulated === true ? simulateMix(1_000, placement, mix) : realMix(8, placement, mix)),
    )
  }
  const ours = all.get('Althing') as MixFigures
  const verdicts = [...all].flatMap(([name, each]): [string, boolean][] => {
    if (each === ours)
      return [
        [
          `utilisation ${percent(ours.utilisation)}, goal ${percent(goals.utilisation)}`,
          ours.utilisation >= goals.utilisation,
        ],
      ]
    const [wait, throughput] = [ours.waitSeconds / each.waitSeconds, ours.perSecond / each.perSecond]
    return [
      [`wait ${formatNumber(wait)} times that of ${name}, goal ${goals.wait}`, wait <= goals.wait],
      [
        `throughput ${formatNumber(throughput)} times that of ${name}, goal ${goals.throughput}`,
        throughput >= goals.throughput,
      ],
    ]
  })
  if (verdicts.some(([, isMet]) => !isMet)) process.exitCode = 1
  const rows = [...all].map(([name, each]) => [
    name,
    percent(each.utilisation),
    percent(each.useful),
    formatNumber(each.waitSeconds),
    formatNumber(each.perSecond),
  ])
  const lines = [
    formatTable(['', 'utilisation', 'useful work', 'mean wait, s', 'tasks/s'], rows),
    ...verdicts.map(([text, isMet]) => `${isMet ? 'met' : 'NOT MET'}: ${text}`),
    ...(values.json === true ? [JSON.stringify(Object.fromEntries(all))] : []),
  ]
  return `${lines.join('\n')}\n`
}

function percent(share: number): string {
  return `${(100 * share).toFixed(1)} %`
}
