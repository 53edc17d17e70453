import type { SeededRandom } from '../world/seeded-random.ts'
import { MessageNetwork, type NetworkConditions, type Packet } from './message-network.ts'

interface PureMachine<Event, Effect> {
  readonly nextDeadlineMs: number
  step(event: Event, nowMs: number): readonly Effect[]
}

type NetworkEvent<Message> =
  { readonly type: 'tick' } | { readonly type: 'receive'; readonly message: Message }

/** Runs pure state machines on a simulated network. Each gets its messages, and a tick at its deadline. */
export abstract class MachineGroup<
  Message,
  Event,
  Effect,
  Machine extends PureMachine<Event | NetworkEvent<Message>, Effect>,
> {
  readonly network: MessageNetwork<Packet<Message>>
  /** The machines of the running nodes. */
  protected readonly machines = new Map<number, Machine>()
  readonly #timers = new Map<number, () => void>()

  constructor(random: SeededRandom, conditions: NetworkConditions) {
    this.network = new MessageNetwork(random, conditions, ({ to, message }) =>
      this.step(to, { type: 'receive', message }),
    )
  }

  node(id: number): Machine | undefined {
    return this.machines.get(id)
  }

  crash(id: number): void {
    this.machines.delete(id)
    this.#setTimer(id)
  }

  step(id: number, event: Event | NetworkEvent<Message>): void {
    const effects = this.node(id)?.step(event, this.network.nowMs) ?? []
    for (const next of effects.map((effect) => this.perform(id, effect)))
      if (next !== undefined) this.step(id, next)
    this.#setTimer(id)
  }

  /** Returns the event that follows at once, if any. */
  protected abstract perform(id: number, effect: Effect): Event | undefined

  protected add(id: number, machine: Machine): void {
    this.machines.set(id, machine)
    this.#setTimer(id)
  }

  #setTimer(id: number): void {
    this.#timers.get(id)?.()
    const delayMs = (this.node(id)?.nextDeadlineMs ?? Infinity) - this.network.nowMs
    const tick = (): void => this.step(id, { type: 'tick' })
    if (delayMs < Infinity) this.#timers.set(id, this.network.after(delayMs, tick))
  }
}
