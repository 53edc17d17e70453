import { barrierRange, Barriers, type DoubleBarrier } from '../barriers.ts'
import type { Passage } from '../gathering.ts'
import { checkBarrierGenerations, type ObservedPassage, type WatchedBarrier } from './barrier-generations.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import { leaseLossCodes, type User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'
import { heldWhile } from '../../../testing/recipe-simulation/recipe-observations.ts'

const roomParties = 2
/** For this long after a stall, a process's timers may not have fired, so its beliefs are not checked. */
const wakingMs = 100

/** A user that believes it is inside the double barrier. */
interface Inside {
  readonly user: User
  readonly stay: DoubleBarrier
  hasLeft: boolean
}

/** Simulated users meet at a plain barrier (the gate), and stay for a while inside a double barrier (the room). */
export class BarrierWorkload extends Workload<Inside> {
  readonly leavesNothingUnder = ['/althing/barriers/', '/althing/double-barriers/']
  readonly #gate = barrierOf('gate', Math.min(this.stage.configuration.users, 3), false)
  readonly #room = barrierOf('room', roomParties, true)
  readonly #passages: ObservedPassage[] = []
  readonly counts = { passed: 0, entered: 0, leftTogether: 0, waitedInVain: 0 }

  async take(user: User): Promise<void> {
    const barriers = new Barriers(user)
    const options = { parties: roomParties, ttl: user.ttlMs }
    // Two parties enter as a generation of their own, which the next one must wait for.
    const enter = (): Promise<unknown> => user.insisted(() => barriers.enter('succession', options))
    await Promise.all([enter(), enter()])
  }

  async use(user: User): Promise<void> {
    let timeoutsInARow = 0
    await user.repeatWith(new Barriers(user), async (barriers) => {
      // A user whose wait timed out goes to the gate next, so that such users meet there.
      const isAtGate = timeoutsInARow > 0 || user.random.chance(0.5)
      const hasPassed = await (isAtGate ? this.#pass(user, barriers) : this.#stay(user, barriers))
      if (!hasPassed) this.counts.waitedInVain++
      timeoutsInARow = hasPassed ? 0 : timeoutsInARow + 1
    })
  }

  override judge(): InvariantViolation | undefined {
    const { events } = this.stage.log
    return (
      checkBarrierGenerations(this.#gate, this.#passages, events) ??
      checkBarrierGenerations(this.#room, this.#passages, events)
    )
  }

  async #pass(user: User, barriers: Barriers): Promise<boolean> {
    const cameMs = user.nowMs()
    const { name, parties } = this.#gate
    const passage = await user.tried(() => barriers.wait(name, this.#options(user, parties)), leaseLossCodes)
    if (passage === undefined) return false
    this.#passed(user, this.#gate, cameMs, passage)
    return true
  }

  async #stay(user: User, barriers: Barriers): Promise<boolean> {
    const cameMs = user.nowMs()
    const { name, parties } = this.#room
    const stay = await user.tried(() => barriers.enter(name, this.#options(user, parties)), leaseLossCodes)
    if (stay === undefined) return false
    this.#passed(user, this.#room, cameMs, stay)
    this.counts.entered++
    const inside = this.#goIn(user, stay)
    await user.useWhile(() => !stay.lost.aborted)
    inside.hasLeft = true
    const isAlone = await user.succeeded(() => stay.leave({ waitTimeout: '12s' }), leaseLossCodes)
    this.present.delete(inside)
    if (isAlone) this.#allHaveLeft(inside)
    return true
  }

  #options(user: User, parties: number): { parties: number; ttl: number; waitTimeout: number } {
    return { parties, ttl: user.ttlMs, waitTimeout: user.random.pick([3_000, 6_000]) }
  }

  #passed(user: User, barrier: WatchedBarrier, cameMs: number, { generation, index }: Passage): void {
    this.counts.passed++
    this.rounds++
    const passedMs = user.nowMs()
    this.#passages.push({ user: user.name, barrier: barrier.name, generation, index, cameMs, passedMs })
  }

  #goIn(user: User, stay: DoubleBarrier): Inside {
    const inside: Inside = { user, stay, hasLeft: false }
    const isHeld = () => !inside.hasLeft && !stay.lost.aborted
    const right = { name: stay.name, token: stay.generation, lost: stay.lost }
    user.observations.shared(user, heldWhile(isHeld, right))
    const former = this.#others(inside).find((each) => each.stay.generation !== stay.generation)
    if (former !== undefined)
      this.#violated(inside, `while ${former.user.name} of ${former.stay.generation} was told that it stays`)
    this.present.set(inside, user.name)
    return inside
  }

  #allHaveLeft(inside: Inside): void {
    this.counts.leftTogether++
    const other = this.#others(inside).find((each) => each.stay.generation === inside.stay.generation)
    if (other !== undefined) this.#violated(inside, `and left it, while ${other.user.name} had not`)
  }

  /** Returns the other users that believe they are inside, except those that are stalled or have just woken. */
  #others(inside: Inside): Inside[] {
    return [...this.present.keys()].filter(
      (each) => each !== inside && !each.hasLeft && !each.stay.lost.aborted && !this.#isWaking(each),
    )
  }

  #isWaking({ user }: Inside): boolean {
    const { observations, nowMs } = this.stage
    return observations.stalls.some(
      ({ process, untilMs }) => process === user.process && untilMs + wakingMs > nowMs(),
    )
  }

  #violated({ user, stay }: Inside, what: string): void {
    const who = `${user.name} was let into ${stay.name} with generation ${stay.generation}`
    this.stage.observations.violated('barrier-generations', `${who}, ${what}`)
  }
}

function barrierOf(name: string, parties: number, isDouble: boolean): WatchedBarrier {
  return { name, parties, isDouble, range: barrierRange(name, isDouble) }
}
