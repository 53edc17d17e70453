import type { ActorKeys } from '../actor-keys.ts'
import type { Silo } from '../hosting/silo.ts'
import type { Partition } from '../placement/partition.ts'
import type { Write } from '../storage/write.ts'
import { CrashGuard } from './crash-guard.ts'
import { DeliveryLoop } from './delivery-loop.ts'
import { tellLetter, timerLetter } from './inbound-routes.ts'
import { Outbox } from './outbox.ts'
import { Relay } from './relay.ts'
import { TimerWindow } from './timer-window.ts'

/** Delivers the work that actors' commits have stored: tells, timers, effects, and tells bound for another store. */
export class Deliveries {
  readonly tells: DeliveryLoop
  readonly outbox: Outbox
  readonly relay: Relay
  readonly crashGuard: CrashGuard
  readonly #effects: DeliveryLoop
  readonly #loops: readonly DeliveryLoop[]
  readonly #window: TimerWindow
  readonly #keys: ActorKeys

  constructor(silo: Silo) {
    this.#keys = silo.kind.keys
    this.relay = new Relay(silo)
    this.crashGuard = new CrashGuard(silo)
    this.outbox = new Outbox(silo)
    this.tells = new DeliveryLoop(silo, 'mail', (kv) => tellLetter(silo, kv))
    this.#window = new TimerWindow(silo.kind.ports, silo.world.clock, () => timers.resumeWaiting())
    const timers = new DeliveryLoop(silo, 'due', (kv) => timerLetter(silo, kv), this.#window)
    this.#effects = new DeliveryLoop(silo, 'outbox', (kv) => this.outbox.letterOf(kv), this.#window)
    this.#loops = [this.tells, timers, this.#effects]
  }

  /** Looks for the partition's backlog. Call it again when its store changes, or an actor arrives late. */
  open(partition: Partition): void {
    if (!partition.isOpen || !partition.store.isCurrent) return
    for (const loop of this.#loops) loop.open(partition)
    void this.relay.open(partition)
  }

  release(partition: Partition): void {
    for (const loop of this.#loops) loop.release(partition)
  }

  /** Call it every second. */
  tick(): void {
    this.#window.tick()
    this.crashGuard.tick()
    for (const loop of this.#loops) loop.tick()
  }

  /** Passes on the effects and relayed tells of a stored write. A watch reports other tells and timers. */
  committed({ actor: { partition }, values, revision }: Write): void {
    for (const [key, value] of values) {
      if (value === undefined || !key.startsWith(this.#keys.root)) continue
      const stored = key.startsWith(this.#keys.mail) ? partition.store.keyOf(key) : key
      if (stored === key) this.#effects.stored(partition, key, value, revision)
      else this.relay.notify(partition, stored)
    }
  }
}
