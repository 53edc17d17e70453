import type { SeededRandom } from '../world/seeded-random.ts'
import { VirtualTime } from '../world/virtual-time.ts'

export interface NetworkConditions {
  /** Bounds of the time that a message takes. */
  readonly delayMsMin: number
  readonly delayMsMax: number
  /** The shares of messages that are lost and duplicated, from 0 to 1. */
  readonly lossShare: number
  readonly doubleShare: number
  /** If set, each link keeps its messages in order, as TCP does, except for this share, which may be seconds late. */
  readonly strayShare?: number
}

export interface Addressed<Id> {
  readonly from: Id
  readonly to: Id
}

/** `from` is the real sender, whatever the message claims. */
export interface Packet<Message, Id = number> extends Addressed<Id> {
  readonly message: Message
}

const strayMsMean = 150

/** Virtual time and a network for pure state machines. Without promises or processes, a thousand nodes run fast. */
export class MessageNetwork<
  Message extends Addressed<Id>,
  Id extends number | string = number,
> extends VirtualTime {
  conditions: NetworkConditions
  /** If set, it alone decides whether and when a message arrives. */
  carrier: ((message: Message, kind: string, deliver: () => void) => void) | undefined
  readonly #random: SeededRandom
  readonly #deliver: (message: Message) => void
  readonly #sent = new Map<string, number>()
  readonly #cuts = new Set<(from: Id, to: Id) => boolean>()
  /** For each link that keeps order: when its last message arrives. */
  readonly #lastUs = new Map<string, number>()
  #partOf: ReadonlyMap<Id, number> = new Map()

  constructor(random: SeededRandom, conditions: NetworkConditions, deliver: (message: Message) => void) {
    super()
    this.#random = random
    this.conditions = conditions
    this.#deliver = deliver
  }

  /** Messages sent, by the kind they were sent under. */
  get sent(): ReadonlyMap<string, number> {
    return this.#sent
  }

  /** Messages of all kinds. */
  get sentCount(): number {
    return [...this.#sent.values()].reduce((sum, count) => sum + count, 0)
  }

  clearCounts(): void {
    this.#sent.clear()
  }

  /** Partitions the network: nodes with different numbers cannot reach each other. The default number is 0. */
  part(partOf: ReadonlyMap<Id, number>): void {
    this.#partOf = partOf
  }

  /** Returns a function that repairs the links. */
  cut(isCut: (from: Id, to: Id) => boolean): () => void {
    this.#cuts.add(isCut)
    return () => void this.#cuts.delete(isCut)
  }

  change(some: Partial<NetworkConditions>): void {
    this.conditions = { ...this.conditions, ...some }
  }

  /** Ends the partition, and sets these conditions. */
  heal(conditions: NetworkConditions): void {
    this.#partOf = new Map()
    this.conditions = conditions
  }

  /** Schedules the action repeatedly until `untilMs`, at random intervals with this mean. */
  repeat(random: SeededRandom, untilMs: number, meanMs: number, action: () => void): void {
    const drawGapMs = (): number => random.exponential(meanMs)
    for (let atMs = drawGapMs(); atMs < untilMs; atMs += Math.max(1, drawGapMs())) this.after(atMs, action)
  }

  /** A message that is already in flight when a partition begins still arrives. */
  send(message: Message, kind: string, lateMs = 0): void {
    this.#sent.set(kind, (this.#sent.get(kind) ?? 0) + 1)
    if (this.carrier !== undefined) return this.carrier(message, kind, () => this.#deliver(message))
    const { lossShare, doubleShare } = this.conditions
    if ((this.#partOf.get(message.from) ?? 0) !== (this.#partOf.get(message.to) ?? 0)) return
    for (const isCut of this.#cuts) if (isCut(message.from, message.to)) return
    if (this.#random.chance(lossShare)) return
    this.#carry(message, lateMs)
    if (this.#random.chance(doubleShare)) this.#carry(message, lateMs)
  }

  #carry(message: Message, lateMs: number): void {
    this.schedule(this.#drawDelayUs(message, lateMs), () => this.#deliver(message))
  }

  #drawDelayUs({ from, to }: Message, lateMs: number): number {
    const random = this.#random
    const { delayMsMin, delayMsMax, strayShare } = this.conditions
    const delayUs = 1_000 * (random.between(delayMsMin, delayMsMax) + lateMs)
    if (strayShare === undefined) return Math.ceil(delayUs)
    if (random.chance(strayShare)) {
      const strayUs = 1_000 * random.exponential(strayMsMean) * random.pick([0.1, 1, 10])
      return Math.round(delayUs) + Math.round(strayUs)
    }
    const link = `${from} ${to}`
    const atUs = Math.max(this.nowUs + Math.round(delayUs), this.#lastUs.get(link) ?? 0)
    this.#lastUs.set(link, atUs)
    return atUs - this.nowUs
  }
}
