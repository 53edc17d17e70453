import { randomUUID } from 'node:crypto'
import { setTimeout as wait } from 'node:timers/promises'
import type { Post } from '../../apps/agora/src/app/agents/records.ts'
import { type Action, AgentPlan } from '../../apps/agora/src/load/agent-plan.ts'
import { Corpus } from '../../apps/agora/src/load/corpus.ts'
import { type Interaction, LoadAgent, LoadRequest } from '../../apps/agora/src/load/load-agent.ts'
import { Courier } from '../../apps/agora/src/load/load-courier.ts'
import { LoadReport } from '../../apps/agora/src/load/load-report.ts'
import { writes } from '../../apps/agora/src/load/load-run.ts'
import { Population } from '../../apps/agora/src/load/population.ts'
import { SeededRandom } from '../../apps/agora/src/load/seeded-random.ts'
import type { Field } from './field.ts'
import type { Counts } from './probe.ts'

/** Requests of each kind for each agent online. Posts come first, so that the others find some. */
const kinds: Partial<Record<Interaction, number>> = {
  post: 0.2,
  timeline: 1,
  clap: 0.5,
  read: 0.5,
  profile: 0.3,
  follow: 0.1,
  unfollow: 0.1,
  tag: 0.1,
  search: 0.1,
  trends: 0.2,
  notifications: 0.1,
  digest: 0.2,
  tip: 0.005,
  report: 0.005,
}

/** As in a frame of the load at 10,000 a second. */
const batch = 100
/** Effects and pushes follow the replies. */
const settleMs = 1_500
const timeline: Action = { op: 'timeline', input: { limit: 10 } }

/** Sends the embedded server one kind of request at a time, and charges that kind with all that the server does meanwhile. */
export class Accounting {
  readonly #field: Field
  readonly #random = new SeededRandom(1)
  readonly #online: LoadAgent[]
  readonly #courier: Courier
  readonly #plan: AgentPlan
  readonly #keyPrefix = randomUUID().slice(0, 8)
  #keys = 0

  constructor(field: Field, agents: number) {
    const population = new Population({ agents, seed: 1 })
    const random = this.#random
    this.#field = field
    this.#online = Array.from({ length: Math.ceil(agents / 20) }, (_, seat) => {
      const index = 20 * seat
      return new LoadAgent(
        index,
        population.handleOf(index),
        population.tokenOf(index),
        'link',
        random.below(1e6),
      )
    })
    const urls = field.agora.gatewayUrls
    this.#courier = new Courier({
      urls,
      name: 'accounting',
      links: 1,
      report: new LoadReport(),
      onPush: () => {},
    })
    const somebody = () => population.handleOf(population.popular(random))
    this.#plan = new AgentPlan({
      corpus: new Corpus(),
      random,
      postsMax: 4_096,
      somebody,
      mayClap: () => true,
    })
  }

  /** Yields the cost of one request of each kind. Rejects if a request fails. */
  async *measure(): AsyncGenerator<readonly [kind: string, cost: Counts]> {
    const agentAt = (seat: number) => this.#online[seat] as LoadAgent
    const ticking = setInterval(() => this.#courier.tick(performance.now()), 10)
    try {
      yield ['sign-in', await this.#costOf(1, (seat) => this.#signIn(agentAt(seat)))]
      yield ['first timeline', await this.#costOf(1, (seat) => this.#send(agentAt(seat), timeline))]
      for (const [kind, share] of Object.entries(kinds))
        yield [kind, await this.#costOf(share, () => this.#send(...this.#draw(kind)))]
      const overHttp = (seat: number) => {
        const { index, handle, token } = agentAt(seat % batch)
        return this.#send(new LoadAgent(index, handle, token, 'plain'), timeline)
      }
      yield ['timeline over HTTP', await this.#costOf(0.2, overHttp)]
    } finally {
      clearInterval(ticking)
      await this.#courier.close()
    }
  }

  async #costOf(share: number, send: (index: number) => Promise<void>): Promise<Counts> {
    const count = Math.ceil(share * this.#online.length)
    const before = await this.#field.counts()
    for (let sent = 0; sent < count; sent += batch) {
      const replies = Array.from({ length: Math.min(batch, count - sent) }, (_, i) => send(sent + i))
      this.#courier.tick(performance.now())
      await Promise.all(replies)
    }
    await wait(settleMs)
    const after = await this.#field.counts()
    const each = (name: keyof Counts): number => (after[name] - before[name]) / count
    return {
      cpuUs: each('cpuUs'),
      keysRead: each('keysRead'),
      keysWritten: each('keysWritten'),
      bytesWritten: each('bytesWritten'),
    }
  }

  /** The load's own plan chooses the input. */
  #draw(kind: string): [LoadAgent, Action] {
    for (let draws = 0; draws < 1e7; draws++) {
      const agent = this.#random.pick(this.#online) as LoadAgent
      const action = this.#plan.next(agent)
      if (action.op === kind) return [agent, action]
    }
    throw new Error(`the agents find nothing to ${kind}; raise --agents`)
  }

  #signIn(agent: LoadAgent): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#courier.attach(agent, (_, __, failure) =>
        failure === undefined ? resolve() : reject(new Error(`a sign-in failed: ${failure.code}`)),
      )
    })
  }

  #send(agent: LoadAgent, { op, input }: Action): Promise<void> {
    return new Promise((resolve, reject) => {
      const request = new LoadRequest(agent, op, input, performance.now(), (_, result, failure) => {
        if (failure !== undefined) return reject(new Error(`${op} failed: ${failure.code}`))
        const { posts = [], following = agent.following } = result as { posts?: Post[]; following?: string[] }
        if (op === 'timeline') this.#plan.sawTimeline(posts)
        if (op === 'follow' || op === 'unfollow') agent.following = following
        resolve()
      })
      if (writes.has(op)) request.key = this.#keyPrefix + (this.#keys++).toString(36)
      this.#courier.send(request)
    })
  }
}
