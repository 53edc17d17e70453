import { parseArgs } from 'node:util'
import { wholeNumber } from '../../../src/cli/arguments.ts'
import { engineTable } from '../../engines/engine-table.ts'
import { atLeast, below, type Comparison, count, type Headline, type Row, seconds } from '../headline.ts'
import { type Phase, type PhaseResult, SleepingAgents } from './sleeping-agents.ts'

interface Options {
  readonly agents: number
  readonly seconds: number
}

const defaults: Options = { agents: 100_000, seconds: 180 }
/** 556 turns a second are a million agents that each think every half hour. */
const engines = [
  { name: 'file', title: '`file:`', rate: 556, share: 1 },
  { name: 'postgres', title: 'PostgreSQL', rate: 400, share: 1 / 4 },
] as const
const overload = { factor: 3, maxSeconds: 15 }
const maxLateMs = 2_000

export const agentsHeadline: Headline = {
  title: { en: 'Sleeping agents', zh: '休眠的智能体' },
  minutes: 5.5,
  options: `--agents N (${defaults.agents}), --seconds N (${defaults.seconds})`,
  prepare(args) {
    const { values } = parseArgs({
      args: [...args],
      options: { agents: { type: 'string' }, seconds: { type: 'string' } },
    })
    const options = {
      agents: wholeNumber('--agents', values.agents) ?? defaults.agents,
      seconds: wholeNumber('--seconds', values.seconds) ?? defaults.seconds,
    }
    return () => measureAgents(options)
  },
}

async function measureAgents(options: Options): Promise<Comparison> {
  const rows: Row[] = []
  for (const { name, title, rate, share } of engines) {
    const steady = { rate, seconds: Math.ceil(share * options.seconds) }
    const flood = { rate: overload.factor * rate, seconds: Math.min(overload.maxSeconds, options.seconds) }
    process.stderr.write(`${name} ...\n`)
    const [usual, flooded] = (await runOn(name, options.agents, [steady, flood])) as [
      PhaseResult,
      PhaseResult,
    ]
    const row = (what: string, ours: string, goal?: Row['goal']) =>
      rows.push({ what, rivals: [], ours, ...(goal && { goal }) })
    const memory = ({ rssBytes }: PhaseResult) =>
      row('  memory at the end', `${count(rssBytes / 2 ** 20)} MiB`)
    row(`${title}, ${rate} due a second for ${steady.seconds} s: turns a second`, count(usual.turnsPerSecond))
    row('  p99 from due to done', seconds(usual.p99Ms), below(usual.p99Ms, maxLateMs, seconds))
    memory(usual)
    row(
      `${title}, ${count(flood.rate)} due a second for ${flood.seconds} s: turns a second`,
      count(flooded.turnsPerSecond),
      atLeast(flooded.turnsPerSecond, rate),
    )
    memory(flooded)
  }
  return {
    summary: `${count(options.agents)} sleeping actors in one process, each woken by its timer for a turn`,
    rivals: [],
    rows,
    method: [
      "A timer starts a workflow of three steps, and its `onEnd` stores a part of the 1.25 kB answer and sets the next timer. The steps call no model, so the figures show Althing's cost alone. Every commit is synced. 556 turns a second are a million agents that each think every half hour.",
    ],
  }
}

async function runOn(
  name: 'file' | 'postgres',
  agents: number,
  phases: readonly Phase[],
): Promise<PhaseResult[]> {
  const engine = await engineTable[name].start()
  try {
    return await new SleepingAgents(engine.url, agents, phases).run()
  } finally {
    await engine.stop()
  }
}
