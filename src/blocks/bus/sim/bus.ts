import { pause } from '../../../core/contracts/waiting.ts'
import { BusService } from '../bus.ts'
import type { Message } from '../bus-message.ts'
import type { Exchange } from '../exchange.ts'
import { checkExchange, checkHeard, type Heard } from './bus-rules.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import { insisted, rest, tried, type User } from '../../../testing/recipe-simulation/user.ts'
import { type CreateWorkload, Workload } from '../../../testing/recipe-simulation/workload.ts'

const patterns = ['a.*', '*.b', 'a.b', '>', 'c.>'] as const
const subjects = ['a.a', 'a.b', 'c.b', 'c.a.b', 'c'] as const
const queues = ['q1', 'q2', 'q3'] as const
const exchangeName = 'x'

/** The simulation of the bus: every user publishes, subscribes, asks, replies, and routes through a shared exchange. */
class BusWorkload extends Workload {
  readonly leavesNothingUnder = ['/althing/bus/']
  readonly #heard: Heard[] = []
  #sent = 0
  readonly counts = { published: 0, heard: 0, answered: 0, unanswered: 0, bound: 0, routed: 0, unroutable: 0 }

  /** Becomes the replier that the simulation will kill. */
  async take(user: User): Promise<void> {
    const bus = new BusService(user)
    await insisted(user, () => bus.reply('succession', () => user.name))
  }

  /** Waits until the successor answers. Until then, requests go to the dead replier too. */
  override async takeOver(user: User): Promise<void> {
    const bus = new BusService(user)
    await insisted(user, () => bus.reply('succession', () => user.name))
    const ask = (): Promise<unknown> => bus.request('succession', 0, { timeout: '300ms' })
    while ((await insisted(user, ask)) !== user.name);
  }

  async use(user: User): Promise<void> {
    const bus = new BusService(user)
    const exchange = bus.exchange(exchangeName)
    const wanted = user.random.shuffle(patterns).slice(0, 2)
    for (const pattern of wanted) await insisted(user, () => this.#subscribe(user, bus, pattern))
    await insisted(user, () => bus.reply(`square.${user.process}`, this.#square(user)))
    while (!user.isStopping()) {
      await this.#publish(user, bus)
      await this.#ask(user, bus)
      await this.#route(user, exchange)
      await pause(user.world, 200)
      await rest(user)
    }
    for (const queue of queues)
      for (const pattern of patterns) await insisted(user, () => exchange.unbind(queue, pattern))
    await bus.close()
  }

  override judge(): InvariantViolation | undefined {
    return checkHeard(this.#heard) ?? checkExchange(this.stage.log, exchangeName)
  }

  async #subscribe(user: User, bus: BusService, pattern: string): Promise<void> {
    const subscriber = `${user.name} ${pattern} ${++this.#sent}`
    await bus.subscribe<string>(pattern, ({ subject, data }) => {
      this.#heard.push({ subscriber, pattern, subject, message: data })
      this.counts.heard++
      this.rounds++
    })
  }

  async #publish(user: User, bus: BusService): Promise<void> {
    const message = String(++this.#sent)
    await tried(user, () => bus.publish(user.random.pick(subjects), message))
    this.counts.published++
  }

  /** Returns a reply handler that records each request, since only one replier may get it, and only once. */
  #square(user: User): (message: Message<number>) => number {
    const subscriber = `${user.name} replier`
    return ({ id, subject, data }) => {
      this.#heard.push({ subscriber, pattern: 'square.*', subject, message: id })
      return data * data
    }
  }

  async #ask(user: User, bus: BusService): Promise<void> {
    const value = user.random.integer(1, 99)
    const answer = await tried(user, () => bus.request(`square.${user.process}`, value, { timeout: '1s' }))
    if (answer === undefined) this.counts.unanswered++
    else this.counts.answered++
    if (answer !== undefined && answer !== value * value)
      user.observations.violated('bus-rules', `${value} was asked for, and ${String(answer)} answered`)
  }

  async #route(user: User, exchange: Exchange): Promise<void> {
    const { random } = user
    const queue = random.pick(queues)
    const pattern = random.pick(patterns)
    const change = random.chance(0.5) ? exchange.bind(queue, pattern) : exchange.unbind(queue, pattern)
    if ((await tried(user, () => change, ['conflict'])) === true) this.counts.bound++
    const routed = await tried(user, () => exchange.publish(random.pick(subjects), 0))
    if (routed?.status === 'added') this.counts.routed++
    if (routed?.status === 'unroutable') this.counts.unroutable++
  }
}

export const createWorkload: CreateWorkload = (stage) => new BusWorkload(stage)
