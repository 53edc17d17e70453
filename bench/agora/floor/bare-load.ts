import { setTimeout as wait } from 'node:timers/promises'
import { AgentPlan } from '../../../apps/agora/src/load/agent-plan.ts'
import { Corpus } from '../../../apps/agora/src/load/corpus.ts'
import { LoadAgent } from '../../../apps/agora/src/load/load-agent.ts'
import { Population } from '../../../apps/agora/src/load/population.ts'
import { SeededRandom } from '../../../apps/agora/src/load/seeded-random.ts'
import type { Post } from '../../../apps/agora/src/app/agents/records.ts'
import { dialLines, dialWebSocket, type Receive } from './channel.ts'

export interface BareLoadOptions {
  /** A bare gateway's port, or the URL of ours. */
  readonly target: number | string
  /** 0 or 1. */
  readonly part: number
  readonly rate: number
  readonly online: number
  /** For Agora's workers: their population, and the operations that they lack. */
  readonly agora: { readonly agents: number; readonly without: readonly string[] } | undefined
}

/** Printed each second. The counts run from the start. */
export interface BareLine {
  readonly atMs: number
  readonly answered: number
  readonly failed: number
}

interface Reply {
  readonly id?: number
  readonly ok?: { readonly posts?: readonly Post[] }
}

interface Script {
  readonly signIns: object[]
  next(id: number): object
  saw?(posts: readonly Post[]): void
}

const tickMs = 10

/** An open loop on one connection, without retries, audits or agents that come and go. */
export async function startBareLoad(options: BareLoadOptions): Promise<void> {
  const { target, part, rate, agora } = options
  const script = agora === undefined ? bareScript(options) : agoraScript(options, agora)
  const counts = { answered: 0, failed: 0 }
  const receive: Receive = (message) => {
    for (const { id, ok } of JSON.parse(message.toString()) as Reply[]) {
      if (id !== undefined) counts[ok === undefined ? 'failed' : 'answered'] += 1
      if (ok?.posts !== undefined) script.saw?.(ok.posts)
    }
  }
  const send =
    typeof target === 'number'
      ? dialLines(target, receive)
      : await dialWebSocket(target, `worker-${part + 1}`, receive)
  for (; script.signIns.length > 0; await wait(50)) send(JSON.stringify(script.signIns.splice(0, 100)))
  const begunMs = performance.now()
  let sent = 0
  setInterval(() => {
    const frame: object[] = []
    for (const due = ((performance.now() - begunMs) * rate) / 1_000; sent < due;)
      frame.push(script.next(++sent))
    if (frame.length > 0) send(JSON.stringify(frame))
  }, tickMs)
  setInterval(
    () => process.stdout.write(`${JSON.stringify({ atMs: performance.now(), ...counts })}\n`),
    1_000,
  )
}

/** Agora's shares of writes, timelines and other reads. */
function bareScript({ part, online }: BareLoadOptions): Script {
  const next = (id: number): object => {
    const percentile = 100 * Math.random()
    const op = percentile < 38 ? 'timeline' : percentile < 67 ? 'profile' : 'clap'
    return { id, op, as: `agent-${2 * Math.floor(Math.random() * online) + part}`, key: `${id}` }
  }
  return { signIns: [], next }
}

/** Agora's own mix. A profile stands in for each operation of a missing service. */
function agoraScript(
  { part, online }: BareLoadOptions,
  { agents, without }: NonNullable<BareLoadOptions['agora']>,
): Script {
  const [population, random] = [new Population({ agents, seed: 1 }), new SeededRandom(part)]
  const crowd = Array.from({ length: online }, (_, seat) => {
    const index = Math.floor(((2 * seat + part) * agents) / (2 * online))
    return new LoadAgent(index, population.handleOf(index), population.tokenOf(index), 'link', index)
  })
  const somebody = () => population.handleOf(population.popular(random))
  const plan = new AgentPlan({ corpus: new Corpus(), random, postsMax: 4_096, somebody, mayClap: () => true })
  return {
    signIns: crowd.map(({ handle, token }) => ({ id: 0, op: 'attach', as: handle, token })),
    saw: (posts) => plan.sawTimeline(posts),
    next(id) {
      const agent = random.pick(crowd) as LoadAgent
      const { op, input } = plan.next(agent)
      if (without.includes(op)) return { id, as: agent.handle, op: 'profile', handle: somebody() }
      return { id, as: agent.handle, op, key: `${id}`, ...input }
    },
  }
}
