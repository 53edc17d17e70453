import { assert } from '../../core/base/assert.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { Swim } from '../../protocols/membership/swim.ts'
import type {
  MemberId,
  SwimEffect,
  SwimEvent,
  SwimMessage,
  SwimOptions,
} from '../../protocols/membership/types.ts'
import { MessageNetwork, type Packet } from '../machines/message-network.ts'
import { SeededRandom } from '../world/seeded-random.ts'

export interface SwimGroupOptions {
  readonly seed: number | string
  readonly size: number
  readonly swim?: Partial<Omit<SwimOptions, 'id' | 'address'>>
  /** The one-way latency, drawn uniformly. Default: 0.5 to 2 ms. */
  readonly latencyMs?: readonly [min: number, max: number]
  /** The shares of messages that are lost and duplicated. Default: 0. */
  readonly loss?: number
  readonly doubled?: number
  /** The most by which a member's clock runs fast or slow: 0.01 is 1 %. Default: 0. */
  readonly drift?: number
  /** Returns true for a direction in which no message arrives. */
  readonly cut?: (from: MemberId, to: MemberId) => boolean
  /** Extra latency in this direction. */
  readonly delayMs?: (from: MemberId, to: MemberId) => number
  /** Processes that announce another id than their own. */
  readonly named?: Readonly<Record<MemberId, MemberId>>
  /** If false, the members know nobody at the start. By default, each knows all. */
  readonly isIntroduced?: boolean
  happened?(at: MemberId, effect: Exclude<SwimEffect, { type: 'send' }>, nowMs: number): void
  sent?(from: MemberId, to: MemberId, message: SwimMessage, nowMs: number): void
}

/** A process of the group. `rate` is its clock's speed, `life` counts its starts, and `wakeMs` is its timer. */
class Place {
  readonly id: MemberId
  readonly rate: number
  swim: Swim | undefined
  life = 0
  wakeMs = Number.POSITIVE_INFINITY
  blockedUntilMs = 0
  heldUntilMs = 0
  readonly waiting: SwimEvent[] = []

  constructor(id: MemberId, rate: number) {
    this.id = id
    this.rate = rate
  }
}

/**
 * Runs many {@link Swim} members in simulated time: a thousand of them for minutes, within seconds. Members can
 * crash, restart and block, and messages can be lost, duplicated, reordered and cut off. A seed repeats its run.
 */
export class SwimGroup extends MessageNetwork<Packet<SwimMessage, MemberId>, MemberId> {
  readonly #options: SwimGroupOptions
  readonly #places = new Map<MemberId, Place>()

  constructor(options: SwimGroupOptions) {
    const { latencyMs: [minDelayMs, maxDelayMs] = [0.5, 2], loss = 0, doubled = 0, drift = 0, cut } = options
    const random = new SeededRandom(`${options.seed}/network`)
    super(
      random,
      { delayMsMin: minDelayMs, delayMsMax: maxDelayMs, lossShare: loss, doubleShare: doubled },
      ({ from, to, message }) => this.#deliver(this.#place(to), { type: 'receive', message, replyTo: from }),
    )
    this.#options = options
    this.cut((from, to) => !this.#places.has(to) || cut?.(from, to) === true)
    for (let i = 1; i <= options.size; i++) {
      const rate = 1 + drift * (2 * random.float() - 1)
      this.#places.set(`m${i}`, new Place(`m${i}`, rate))
    }
    for (const id of this.#places.keys()) this.start(id)
    if (options.isIntroduced !== false) this.#introduceAll()
  }

  get ids(): MemberId[] {
    return [...this.#places.keys()]
  }

  /** The members that are running, blocked ones included. */
  get running(): MemberId[] {
    return [...this.#places.values()].filter(({ swim }) => swim !== undefined).map(({ id }) => id)
  }

  member(id: MemberId): Swim {
    const { swim } = this.#place(id)
    assert(swim !== undefined, 'the member is down', { id })
    return swim
  }

  /** Starts or restarts the member. It knows nobody. */
  start(id: MemberId, swim: Partial<Omit<SwimOptions, 'id' | 'address'>> = {}): void {
    const place = this.#place(id)
    place.life++
    place.wakeMs = Number.POSITIVE_INFINITY
    place.waiting.length = 0
    place.blockedUntilMs = 0
    const random = new SeededRandom(`${this.#options.seed}/${id}/${place.life}`)
    const { maxMembers = Math.max(10, 2 * this.#options.size) } = this.#options.swim ?? {}
    const shared = withDefaults({ incarnation: 0, ...this.#options.swim, maxMembers }, swim)
    const options = { ...shared, id: this.#nameOf(id), address: id }
    place.swim = new Swim(options, random, this.#localMs(place))
    this.#armTimer(place)
  }

  /** Stops the member without telling the others. */
  crash(id: MemberId): void {
    const place = this.#place(id)
    place.swim = undefined
    place.wakeMs = Number.POSITIVE_INFINITY
  }

  step(id: MemberId, event: SwimEvent): void {
    this.#step(this.#place(id), event)
  }

  /** Blocks the member's event loop for this long. It then handles its timers, and what has arrived meanwhile. */
  block(id: MemberId, ms: number): void {
    const place = this.#place(id)
    const untilMs = this.nowMs + ms
    if (untilMs <= place.blockedUntilMs) return
    place.blockedUntilMs = untilMs
    const { life } = place
    this.at(untilMs, () => {
      if (place.life === life && place.blockedUntilMs === untilMs) this.#unblock(place)
    })
  }

  /** Delays its messages in both directions for this long. Its timers run on, so all others seem silent to it. */
  hold(id: MemberId, ms: number): void {
    const place = this.#place(id)
    place.heldUntilMs = Math.max(place.heldUntilMs, this.nowMs + ms)
  }

  /** Members on different sides cannot reach each other. `undefined` heals the partition. */
  partition(side: ((id: MemberId) => number) | undefined): void {
    this.part(new Map(side && this.ids.map((id) => [id, side(id)])))
  }

  /** Schedules an action for this time. */
  at(atMs: number, run: () => void): void {
    this.after(atMs - this.nowMs, run)
  }

  /** Polls `isTrue` every `everyMs`. Returns the time until it held, or `undefined` after `withinMs`. */
  runUntilTrue(isTrue: () => boolean, everyMs: number, withinMs: number): number | undefined {
    const startMs = this.nowMs
    while (this.nowMs - startMs <= withinMs) {
      if (isTrue()) return this.nowMs - startMs
      this.runUntil(this.nowMs + everyMs)
    }
    return undefined
  }

  #introduceAll(): void {
    for (const place of this.#places.values()) {
      for (const id of this.#places.keys()) {
        const name = this.#nameOf(id)
        if (name !== place.swim?.self.id)
          place.swim?.step({ type: 'introduce', id: name, address: id }, this.#localMs(place))
      }
      this.#armTimer(place)
    }
  }

  #place(id: MemberId): Place {
    const place = this.#places.get(id)
    assert(place !== undefined, 'no such member', { id })
    return place
  }

  #nameOf(id: MemberId): MemberId {
    return this.#options.named?.[id] ?? id
  }

  #localMs({ rate }: Place): number {
    return this.nowMs * rate
  }

  #step(place: Place, event: SwimEvent): void {
    const { swim } = place
    if (swim === undefined) return
    if (place.blockedUntilMs > this.nowMs) {
      if (event.type !== 'tick') place.waiting.push(event)
      return
    }
    for (const effect of swim.step(event, this.#localMs(place))) {
      if (effect.type === 'send') this.#send(place, effect.to, effect.message)
      else this.#options.happened?.(place.id, effect, this.nowMs)
    }
    this.#armTimer(place)
  }

  #unblock(place: Place): void {
    place.wakeMs = Number.POSITIVE_INFINITY
    if (place.swim !== undefined && place.swim.dueMs <= this.#localMs(place))
      this.#step(place, { type: 'tick' })
    for (const event of place.waiting.splice(0)) this.#step(place, event)
    this.#armTimer(place)
  }

  #armTimer(place: Place): void {
    const { swim, rate, life } = place
    if (swim === undefined || place.blockedUntilMs > this.nowMs) return
    // It wakes slightly late, so that the timer is due by the member's own clock despite rounding.
    const wakeMs = Math.max(this.nowMs, swim.dueMs / rate + 0.001)
    if (wakeMs >= place.wakeMs || wakeMs === Number.POSITIVE_INFINITY) return
    place.wakeMs = wakeMs
    this.at(wakeMs, () => {
      if (place.life !== life || place.wakeMs !== wakeMs) return
      place.wakeMs = Number.POSITIVE_INFINITY
      // A timer that is due while the member is blocked fires when it is unblocked.
      if (place.blockedUntilMs > this.nowMs) return
      if (swim.dueMs <= this.#localMs(place)) this.#step(place, { type: 'tick' })
      else this.#armTimer(place)
    })
  }

  #send(place: Place, to: MemberId, message: SwimMessage): void {
    this.#options.sent?.(place.id, to, message, this.nowMs)
    const lateMs = Math.max(0, place.heldUntilMs - this.nowMs) + (this.#options.delayMs?.(place.id, to) ?? 0)
    this.send({ from: place.id, to, message }, message.type, lateMs)
  }

  #deliver(target: Place, event: SwimEvent): void {
    if (target.heldUntilMs <= this.nowMs) this.#step(target, event)
    else this.at(target.heldUntilMs, () => this.#deliver(target, event))
  }
}
