import { BusService } from '../bus.ts'
import type { Message } from '../bus-message.ts'
import type { Exchange } from '../exchange.ts'
import { checkExchange, checkHeard, type Heard } from './bus-rules.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'

const patterns = ['a.*', '*.b', 'a.b', '>', 'c.>'] as const
const subjects = ['a.a', 'a.b', 'c.b', 'c.a.b', 'c'] as const
const queues = ['q1', 'q2', 'q3'] as const
const exchangeName = 'x'

/** The simulation of the bus: every user publishes, subscribes, asks, replies, and routes through a shared exchange. */
export class BusWorkload extends Workload {
  readonly leavesNothingUnder = ['/althing/bus/']
  readonly #heard: Heard[] = []
  #sent = 0
  readonly counts = { published: 0, heard: 0, answered: 0, unanswered: 0, bound: 0, routed: 0, unroutable: 0 }

  /** Becomes the replier that the simulation will kill. */
  async take(user: User): Promise<void> {
    const bus = new BusService(user)
    await user.insisted(() => bus.reply('succession', () => user.name))
  }

  /** Waits until the successor answers. Until then, requests go to the dead replier too. */
  override async takeOver(user: User): Promise<void> {
    const bus = new BusService(user)
    await user.insisted(() => bus.reply('succession', () => user.name))
    const ask = (): Promise<unknown> => bus.request('succession', 0, { timeout: '300ms' })
    while ((await user.insisted(ask)) !== user.name);
  }

  async use(user: User): Promise<void> {
    const bus = new BusService(user)
    const exchange = bus.exchange(exchangeName)
    const wanted = user.random.shuffle(patterns).slice(0, 2)
    for (const pattern of wanted) await user.insisted(() => this.#subscribe(user, bus, pattern))
    await user.insisted(() => bus.reply(`square.${user.process}`, this.#square(user)))
    await user.repeat(async () => {
      await this.#publish(user, bus)
      await this.#ask(user, bus)
      await this.#route(user, exchange)
      await user.pause(200)
    })
    for (const queue of queues)
      for (const pattern of patterns) await user.insisted(() => exchange.unbind(queue, pattern))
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
    await user.tried(() => bus.publish(user.random.pick(subjects), message))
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
    const answer = await user.tried(() => bus.request(`square.${user.process}`, value, { timeout: '1s' }))
    if (answer === undefined) this.counts.unanswered++
    else this.counts.answered++
    if (answer !== undefined && answer !== value * value)
      user.violated('bus-rules', `${value} was asked for, and ${String(answer)} answered`)
  }

  async #route(user: User, exchange: Exchange): Promise<void> {
    const { random } = user
    const queue = random.pick(queues)
    const pattern = random.pick(patterns)
    const change = random.chance(0.5) ? exchange.bind(queue, pattern) : exchange.unbind(queue, pattern)
    if ((await user.tried(() => change, ['conflict'])) === true) this.counts.bound++
    const routed = await user.tried(() => exchange.publish(random.pick(subjects), 0))
    if (routed?.status === 'added') this.counts.routed++
    if (routed?.status === 'unroutable') this.counts.unroutable++
  }
}
