import { onTicks } from '../../core/contracts/beat.ts'
import { every } from '../../core/contracts/every.ts'
import { pollUntil } from '../../core/contracts/waiting.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import type { NodeId, ReplicatedGroup } from '../replication/replicated-group.ts'
import type { GroupCopy } from '../store/group-copy.ts'

/** A reason why a node should not be leader, such as a drain or a full disk. */
export type Hindrance = 'draining' | 'no-space'

export interface EligibilityOptions {
  readonly world: World
  readonly self: NodeId
  /** Of all groups, as they are now. */
  copies(): Iterable<GroupCopy>
  isConnected(peer: NodeId): boolean
  readonly electionTimeoutMs: number
  /** Looks anew how much room the disk has. */
  lookAtSpace(): void
}

/** How often the room on the disk is looked at: others use it too, and a group that rests never asks for any. */
const spaceEveryMs = 1_000
/** Election timeouts without a leader after which a node without room stands for it all the same. */
const patience = 4
/** For so long it leads then, before it looks again for another one that could. */
const standInMs = 60_000

const lookEveryMs = 50

/** Whether this node may lead, for all its groups alike: the sum of what speaks against it. */
export class Eligibility {
  readonly #options: EligibilityOptions
  readonly #hindrances = new Set<Hindrance>()
  /** Since when each group has no leader that this node knows. */
  readonly #leaderlessMs = new WeakMap<GroupCopy, number>()
  /** Since when this node may lead in spite of its disk. */
  readonly #standsInMs = new WeakMap<GroupCopy, number>()
  #timer: Timer | undefined
  #lookedMs = Number.NEGATIVE_INFINITY
  #isClosed = false

  constructor(options: EligibilityOptions) {
    this.#options = options
  }

  start(): void {
    const { world, electionTimeoutMs } = this.#options
    if (!this.#isClosed) this.#timer = every(onTicks(world), electionTimeoutMs, () => this.#tick())
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  get hindrances(): ReadonlySet<Hindrance> {
    return this.#hindrances
  }

  set(hindrance: Hindrance, isPresent: boolean): void {
    if (isPresent === this.#hindrances.has(hindrance)) return
    if (isPresent) this.#hindrances.add(hindrance)
    else this.#hindrances.delete(hindrance)
    for (const copy of this.#options.copies()) this.apply(copy)
  }

  /** Also for a group that has come later. */
  apply(copy: GroupCopy): void {
    const isAble = this.#hindrances.size === 0 || (this.#isFullOnly && this.#standsInMs.has(copy))
    copy.group.setEligible(isAble)
  }

  get #isFullOnly(): boolean {
    return this.#hindrances.size === 1 && this.#hindrances.has('no-space')
  }

  #tick(): void {
    const nowMs = this.#options.world.clock.monotonicMs()
    if (nowMs - this.#lookedMs >= spaceEveryMs) {
      this.#lookedMs = nowMs
      this.#options.lookAtSpace()
    }
    for (const copy of this.#options.copies()) this.#considerStandIn(copy, nowMs)
  }

  /**
   * Where no member with room can be elected (its log is behind, or there is none), a group without a leader would serve not even the deletes that make
   * room.
   */
  #considerStandIn(copy: GroupCopy, nowMs: number): void {
    const { leader } = copy.group
    if (leader !== 0) this.#leaderlessMs.delete(copy)
    const standsInMs = this.#standsInMs.get(copy)
    if (standsInMs !== undefined) {
      const isOther = leader !== 0 && leader !== this.#options.self
      if (this.#isFullOnly && !isOther && nowMs - standsInMs < standInMs) return
      this.#standsInMs.delete(copy)
      this.apply(copy)
      return
    }
    if (leader !== 0 || !this.#isFullOnly) return
    const sinceMs = this.#leaderlessMs.get(copy) ?? nowMs
    this.#leaderlessMs.set(copy, sinceMs)
    if (nowMs - sinceMs < patience * this.#options.electionTimeoutMs) return
    this.#standsInMs.set(copy, nowMs)
    this.apply(copy)
  }

  /** Groups that this node leads and another voter that can be reached could. */
  get leading(): number {
    let leading = 0
    for (const { group } of this.#options.copies())
      if (group.role === 'leader' && this.#hasHeir(group)) leading++
    return leading
  }

  /** Hands over all that it leads. Resolves with what it still leads after `withinMs` at most. */
  async drain(withinMs: number): Promise<number> {
    this.set('draining', true)
    await pollUntil(this.#options.world, () => this.leading === 0, {
      everyMs: lookEveryMs,
      timeoutMs: withinMs,
    })
    return this.leading
  }

  #hasHeir({ configuration }: ReplicatedGroup): boolean {
    return configuration.voters.some((id) => id !== this.#options.self && this.#options.isConnected(id))
  }
}
