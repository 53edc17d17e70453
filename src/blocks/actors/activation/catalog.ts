import type { Request } from '../actor-parts.ts'
import type { Silo } from '../hosting/silo.ts'
import type { Partition } from '../placement/partition.ts'
import { TimeSlices } from '../placement/time-slices.ts'
import { type ActivationEffect, type ActivationEvent, nextActivation } from './activation-phases.ts'
import { Activation } from './activation.ts'
import { Loader } from './loader.ts'
import { Packer } from './packer.ts'
import { runSleep } from './wake-and-sleep.ts'

/** The most actors that are deactivated in one turn of the event loop. */
const maxSleeps = 500
/** Up to this many loaded actors do not burden the garbage collector, so their state is not packed. */
const maxUnpacked = 2_000
/** When over `maxAwake`, up to 1% more actors are evicted than necessary, but no more than this. */
const maxSpareEvictions = 256
/** How many busy actors one search for the oldest may skip. */
const maxBusySkipped = { evicting: 1_000, idle: 10_000 }

/** The actors that one host has loaded. It activates them, changes their phases, and deactivates idle ones. */
export class Catalog {
  readonly packer: Packer
  readonly loader: Loader
  readonly #silo: Silo
  /** By id, least recently used first. */
  readonly #actors = new Map<string, Activation>()
  #tick = 0

  constructor(silo: Silo) {
    this.#silo = silo
    this.packer = new Packer(silo.parts)
    this.loader = new Loader(silo)
  }

  get size(): number {
    return this.#actors.size
  }

  get(id: string): Activation | undefined {
    return this.#actors.get(id)
  }

  /** Starts to activate the request's actor. */
  create(request: Request, partition: Partition): void {
    const { kind, dispatcher, settings } = this.#silo
    const actor = new Activation(request.id, partition, kind.defaults, this.#tick)
    // Register the actor before evicting others, because their `sleep` functions may call it.
    this.#actors.set(actor.id, actor)
    dispatcher.mailboxes.add(actor, request)
    this.loader.add(actor)
    const excess = this.size - settings.maxAwake
    // Evict several at once, since each search for the oldest must skip the map's deleted entries.
    const spare = Math.min(maxSpareEvictions, Math.floor(settings.maxAwake / 100))
    if (excess > 0) this.#collectOldest(excess + spare, this.#tick, maxBusySkipped.evicting)
  }

  touch(actor: Activation): void {
    if (actor.usedTick === this.#tick) return
    actor.usedTick = this.#tick
    this.#actors.delete(actor.id)
    this.#actors.set(actor.id, actor)
  }

  /** The only place that changes a phase. An eviction fails waiting calls with `error`, or else has them resent. */
  apply(actor: Activation, event: ActivationEvent, error?: unknown): void {
    const { phase, effects } = nextActivation(actor.phase, event)
    actor.phase = phase
    for (const effect of effects) this.#perform(actor, effect, error)
  }

  /** Advances the clock by `ticks`, and deactivates the actors that were unused for over `idleTicks`. */
  tick(idleTicks: number, ticks = 1): void {
    this.#tick += ticks
    this.#collectIdle(this.#tick - idleTicks - 1)
    this.packer.tick(this.#tick)
  }

  // Unloads the actors of released partitions, whose writes must be stored already. A straggler, which is still
  // finishing a method, loses only its mailbox.
  async deactivateAll(partitions: readonly Partition[]): Promise<void> {
    const released = new Set(partitions)
    const actors = [...this.#actors.values()].filter(({ partition }) => released.has(partition))
    await new TimeSlices(this.#silo.world).forEach(actors, (actor) => {
      if (!actor.isStraggler) this.apply(actor, 'deactivate')
      else for (const request of this.#silo.dispatcher.mailboxes.takeAll(actor)) request.again(false)
    })
  }

  /** Returns false while the actor still has work. */
  deactivateIfDone(actor: Activation): boolean {
    if (actor.isAtRest && !this.#silo.dispatcher.scheduler.has(actor)) this.apply(actor, 'deactivate')
    return actor.phase === 'gone'
  }

  close(): void {
    this.loader.close()
    for (const actor of this.#actors.values()) this.apply(actor, 'deactivate')
  }

  #perform(actor: Activation, effect: ActivationEffect, error: unknown): void {
    switch (effect) {
      case 'openMailbox':
        if (this.size > Math.min(maxUnpacked, this.#silo.settings.maxAwake / 2))
          this.packer.packSoon(actor, actor.loaded)
        actor.loaded = undefined
        return this.#silo.dispatcher.openMailbox(actor)
      case 'deactivateWhenStored':
        if (actor.lastWrite === undefined) return this.apply(actor, 'deactivate')
        return void actor.lastWrite.ended.then(() => this.apply(actor, 'deactivate'))
      case 'evict':
        return this.#evict(actor, error)
      case 'runSleep':
        return runSleep(this.#silo, actor)
    }
  }

  #evict(actor: Activation, error: unknown): void {
    const { dispatcher, attempts } = this.#silo
    const waiting = dispatcher.mailboxes.takeAll(actor).concat(dispatcher.scheduler.withdraw(actor))
    this.#actors.delete(actor.id)
    this.packer.forget(actor)
    for (const attempt of actor.attempts) attempts.abandon(attempt)
    for (const request of waiting) {
      if (error === undefined) request.again(false)
      else request.refuse(error)
    }
  }

  #collectIdle(maxUsedTick: number): void {
    if (this.#collectOldest(maxSleeps, maxUsedTick))
      this.#silo.world.timers.immediate(() => this.#collectIdle(maxUsedTick))
  }

  /** Deactivates up to `count` least recently used actors. Returns true if it found that many. */
  #collectOldest(count: number, maxUsedTick: number, maxBusy = maxBusySkipped.idle): boolean {
    let left = count
    let visitsLeft = count + maxBusy
    for (const actor of this.#actors.values()) {
      if (left === 0 || visitsLeft === 0 || actor.usedTick > maxUsedTick) break
      visitsLeft--
      if (this.deactivateIfDone(actor)) left--
    }
    return left === 0
  }
}
