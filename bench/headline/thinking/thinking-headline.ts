import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { limits } from '../../../apps/agora/src/app/limits.ts'
import { maxMemories } from '../../../apps/agora/src/app/thinking/minds.ts'
import { Population } from '../../../apps/agora/src/load/population.ts'
import { wholeNumber } from '../../../src/cli/arguments.ts'
import {
  atLeast,
  atMost,
  below,
  type Comparison,
  count,
  type Goal,
  type Headline,
  percent,
  type Row,
  seconds,
} from '../headline.ts'
import { questionsPerSecond } from './guests.ts'
import { type OasisResult, oasisAgents, runOasis } from './oasis.ts'
import { latencyMs, ScriptedProvider } from './scripted-provider.ts'
import type { Stock } from './store-audit.ts'
import { type ThinkingResult, ThinkingRun } from './thinking-run.ts'

const defaults = { agents: 1_000_000, seconds: 600, rate: 278, kills: 3, processes: 1 }
type Options = typeof defaults
type Rival = OasisResult & { readonly inputTokens: number }

/** A million agents, each once an hour and each every half hour. */
const goals = { rate: 278, longerRate: 556, bytes: 3 * 2 ** 30, guestMs: 1_000, refused: 0.001 }
/** The provider's limit leaves about a tenth to spare. */
const allowedTokensPerTurn = 4_000
const maxOasisSeconds = 60
/** Agora's topic keeps each post for this long, and Althing the receipt of each start. */
const daySeconds = 86_400

const [agentsRow, rateRow, memoryRow] = ['agents', 'turns a second', 'peak memory']

export const thinkingHeadline: Headline = {
  title: { en: 'Thinking agents', zh: '思考的智能体' },
  minutes: 18,
  highlight: ({ rows }) => {
    const [agents, rate, memory] = [agentsRow, rateRow, memoryRow].map(
      (name) => rows.find(({ what }) => what === name)?.ours,
    )
    return {
      en: `${agents} agents in one process took ${rate} durable turns a second with a scripted model, in ${memory}.`,
      zh: `单个进程中的 ${agents} 个智能体使用脚本模型，每秒完成 ${rate} 个持久化轮次，占用 ${memory} 内存。`,
    }
  },
  options: `${Object.entries(defaults)
    .map(([name, value]) => `--${name} N (${value})`)
    .join(', ')}; ALTHING_OASIS_PYTHON adds OASIS`,
  prepare(args) {
    const text = { type: 'string' } as const
    const { values } = parseArgs({
      args: [...args],
      options: { agents: text, seconds: text, rate: text, kills: text, processes: text },
    })
    const option = (name: keyof Options): number => wholeNumber(`--${name}`, values[name]) ?? defaults[name]
    const options = {
      agents: option('agents'),
      seconds: option('seconds'),
      rate: option('rate'),
      kills: option('kills'),
      processes: option('processes'),
    }
    if (options.agents < options.rate)
      throw new RangeError(`--agents is ${options.agents}, but must be at least --rate, ${options.rate}`)
    return () => measure(options, process.env['ALTHING_OASIS_PYTHON'] ?? '')
  },
}

async function measure(options: Options, python: string): Promise<Comparison> {
  const population = new Population({ agents: options.agents, seed: 1 })
  const tokensPerMinute = tokensPerMinuteOf(options)
  const provider = new ScriptedProvider(population, tokensPerMinute)
  const folder = mkdtempSync(path.join(tmpdir(), 'althing-thinking-'))
  try {
    const providerUrl = await provider.listen()
    let rival: Rival | undefined
    if (python !== '') {
      process.stderr.write('OASIS ...\n')
      const place = path.join(folder, 'oasis')
      mkdirSync(place)
      const result = await runOasis(python, {
        providerUrl,
        seconds: Math.min(maxOasisSeconds, options.seconds),
        folder: place,
      })
      const { inputTokens, calls, refused } = provider.counts
      rival = { ...result, inputTokens: inputTokens / (calls - refused) }
    }
    const result = await new ThinkingRun({
      ...options,
      population,
      provider,
      providerUrl,
      tokensPerMinute,
      folder,
    }).run()
    // After a failure, the logs stay.
    rmSync(folder, { recursive: true })
    return thinkingComparison(options, result, rival)
  } finally {
    provider.close()
  }
}

const tokensPerMinuteOf = ({ rate }: Options): number =>
  60 * (rate + questionsPerSecond) * allowedTokensPerTurn
const gibibytes = (bytes: number): string => `${Number((bytes / 2 ** 30).toFixed(2))} GiB`
const cpuOf = (side: { cpuSeconds: number; turns: number }): string =>
  `${((1_000 * side.cpuSeconds) / side.turns).toFixed(1)} ms`

function thinkingComparison(options: Options, result: ThinkingResult, rival: Rival | undefined): Comparison {
  const { steady, audit, failedTurns } = result
  const row = (what: string, ours: string, goal?: Goal, theirs?: (rival: Rival) => string): Row => ({
    what,
    rivals: rival === undefined ? [] : [theirs?.(rival) ?? ''],
    ours,
    ...(goal && { goal }),
  })
  const none = (what: string, value: number): Row => row(what, count(value), atMost(value, 0))
  const rate = steady.turns / steady.seconds
  const waitMs = (share: number): number =>
    steady.guestWaitsMs[Math.ceil(share * steady.guestWaitsMs.length) - 1] as number
  const refused = steady.refused / steady.calls
  const used = (60 * (steady.inputTokens + steady.outputTokens)) / steady.seconds / tokensPerMinuteOf(options)
  return {
    summary: `${count(options.agents)} agents in ${options.processes === 1 ? 'one process' : `${options.processes} processes`} on \`file:\`, of which ${count(options.rate)} wake each second to think, for ${options.seconds} s`,
    rivals: rival === undefined ? [] : [`OASIS ${rival.version}`],
    rows: [
      row(agentsRow, count(options.agents), undefined, ({ agents }) => count(agents)),
      row(rateRow, count(rate), atLeast(rate, goals.rate), (its) => count(its.turns / its.seconds)),
      row('  CPU time for a turn', cpuOf(steady), undefined, cpuOf),
      row('  input tokens for a turn', count(steady.inputTokens / steady.turns), undefined, (its) =>
        count(its.inputTokens),
      ),
      row(memoryRow, gibibytes(steady.peakBytes), atMost(steady.peakBytes, goals.bytes, gibibytes), (its) =>
        gibibytes(its.peakBytes),
      ),
      row(
        "until a guest's answer begins, p99",
        seconds(waitMs(0.99)),
        atMost(waitMs(0.99), goals.guestMs, seconds),
      ),
      row('  median', seconds(waitMs(0.5))),
      row("share of the provider's limit used", percent(used)),
      row('  calls refused with 429', percent(refused), below(refused, goals.refused, percent)),
      row(`posts checked after ${options.kills} kills`, count(audit.posts.count)),
      none('  doubled', audit.doubledPosts),
      none('  failed turns', failedTurns),
      none('  agents that stopped waking', result.unwoken + audit.stuck + options.agents - audit.timers),
      row('  runs in the store', count(audit.runs)),
      row('  histories of ended runs', count(audit.histories)),
      row('  longest memory, in turns', count(audit.longestMemory), atMost(audit.longestMemory, maxMemories)),
      row('disk at the end', gibibytes(result.diskBytes)),
      row('  after a week, estimated', gibibytes(bytesAfterAWeek(options, result))),
      row('time to create the agents', seconds(result.creationMs)),
    ],
    method: methodOf(options, rival !== undefined),
  }
}

/** Within a week, every agent has all the posts and memories that it may keep. */
function bytesAfterAWeek({ agents }: Options, { audit, steady, diskBytes }: ThinkingResult): number {
  const turnsADay = (daySeconds * steady.turns) / steady.seconds
  const growth = ({ count, bytes }: Stock, kept: number): number => (kept * bytes) / count - bytes
  const kept =
    growth(audit.posts, agents * limits.postsPerAuthorMax) +
    growth(audit.memories, agents * maxMemories) +
    growth(audit.ownedTurns, agents * maxOwnedTurns) +
    growth(audit.receipts, turnsADay)
  return diskBytes + storeOverhead * kept + (turnsADay * audit.posts.bytes) / audit.posts.count
}

/** One ending in eight drops the expired entries. */
const maxOwnedTurns = 10

/** An allowance for the store's half-empty pages, and for each agent's index of its posts. */
const storeOverhead = 2

function methodOf(options: Options, hasRival: boolean): string[] {
  return [
    `The process is [Agora's worker](internals/agora.md#agents-that-think), without its other services or tracing. A turn runs the AI SDK: two model calls over HTTP, a read of the timeline, and one post (70 %), clap, follow or reply. Replies wake their addressees, which adds about 3 % to the turns. Every commit is synced. ${goals.rate} turns a second are a million agents that each think once an hour; the longer goal is ${goals.longerRate}.`,
    `A scripted provider on loopback answers after ${latencyMs} ms, counts four bytes as a token, and allows ${count(tokensPerMinuteOf(options))} tokens a minute, as does the budget. Guests ask ${questionsPerSecond} questions a second. Their wait ends at the first word of the reply, after two model calls and a search. The kills follow the measured time, under the same load.`,
    `The estimate for a week gives each agent ${limits.postsPerAuthorMax} posts and ${maxMemories} memories, the most that it keeps, and a list of ${maxOwnedTurns} turns. It adds a day of the starts' receipts, all at ${storeOverhead} times their measured size, and a day of the topic of posts. Ended runs are deleted after a minute.`,
    hasRival
      ? `OASIS runs its Reddit platform on the same provider, for about a minute, with ${oasisAgents} agents and no logging. An activation has one model call and one post, and forgets the earlier ones. It keeps its agents in memory, and syncs nothing.`
      : 'To compare with OASIS, set `ALTHING_OASIS_PYTHON` to a Python 3.11 that has `camel-oasis==0.2.5` and `mcp<2`.',
  ]
}
