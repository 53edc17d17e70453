import { isAlthingError } from '../../core/contracts/errors.ts'
import type { Fence } from '../../core/block/fencing.ts'
import type { CommittedLog } from '../invariants/committed-log.ts'
import { checkHeldIsInStore } from '../invariants/held-is-in-store.ts'
import type { Loss, Stall } from '../invariants/loss-names-its-cause.ts'
import { checkOneRunner, type Runner } from '../invariants/one-runner.ts'
import { InvariantViolation } from '../invariants/violation.ts'
import { type ExclusiveRight, LockWatcher } from '../store-simulation/lock-watcher.ts'
import type { LoggedEvent } from '../world/event-log.ts'

/** A lock, lease or leadership (a "right") that a simulated user has acquired. */
export interface WatchedRight extends ExclusiveRight {
  readonly lost: AbortSignal
  /** The key and token under which the store has it. */
  readonly fence?: Fence
}

/** Makes a right whose `isHeld` asks the given function at each sample. */
export function heldWhile(isHeld: () => boolean, right: Omit<WatchedRight, 'isHeld'>): WatchedRight {
  return {
    ...right,
    get isHeld() {
      return isHeld()
    },
  }
}

/** Records what a workload's users believe that they hold, and when their processes stall, in true simulated time. */
export class RecipeObservations {
  readonly rights = new LockWatcher()
  readonly losses: Loss[] = []
  readonly stalls: Stall[] = []
  /** How many rights were acquired. */
  given = 0
  readonly #log: () => CommittedLog
  readonly #nowMs: () => number
  readonly #violated: (violation: InvariantViolation) => void
  readonly #held = new Set<{ readonly user: string; readonly right: WatchedRight }>()
  readonly #runners = new Set<Runner>()

  constructor(
    log: () => CommittedLog,
    nowMs: () => number,
    violated: (violation: InvariantViolation) => void,
  ) {
    this.#log = log
    this.#nowMs = nowMs
    this.#violated = violated
  }

  /** How often rights were lost, by cause. */
  get lossesByCause(): Readonly<Record<string, number>> {
    const counts: Record<string, number> = {}
    for (const { reason } of this.losses) {
      const cause = `lost: ${isAlthingError(reason) ? String(reason.details?.['cause']) : 'unknown'}`
      counts[cause] = (counts[cause] ?? 0) + 1
    }
    return counts
  }

  /** Records that a user has acquired an exclusive right. */
  acquired(user: { readonly name: string; readonly process: string }, right: WatchedRight): void {
    this.rights.acquired(this.#nowMs(), user.name, right)
    this.shared(user, right)
  }

  /** Records that a user has acquired a right that others may hold too. */
  shared(user: { readonly name: string; readonly process: string }, right: WatchedRight): void {
    const { name, process } = user
    this.given++
    this.#held.add({ user: name, right })
    right.lost.addEventListener('abort', () => {
      const reason: unknown = right.lost.reason
      this.losses.push({ user: name, process, what: right.name, atMs: this.#nowMs(), reason })
    })
    this.look()
  }

  /** Runs one attempt of `work`, and checks that no other attempt of it is still live. */
  async running<T>(
    { name, process }: { readonly name: string; readonly process: string },
    work: string,
    signal: AbortSignal,
    attempt: () => Promise<T>,
  ): Promise<T> {
    const runner = { work, user: name, process, signal }
    this.report(checkOneRunner(runner, this.#runners, this.stalls, this.#nowMs()))
    this.#runners.add(runner)
    return await attempt().finally(() => this.#runners.delete(runner))
  }

  /** Samples what each user believes that it holds, and compares that with the store. Call it often. */
  look(): void {
    this.rights.look(this.#nowMs())
    for (const each of this.#held) {
      if (!each.right.isHeld) this.#held.delete(each)
      else if (each.right.fence !== undefined)
        this.report(checkHeldIsInStore(each.user, each.right.fence, this.#log().model))
    }
  }

  /** Forgets what a user held, because its process was killed. */
  died(user: string): void {
    this.rights.died(this.#nowMs(), user)
    for (const set of [this.#held, this.#runners] as Set<{ readonly user: string }>[])
      for (const each of set) if (each.user.startsWith(`${user}.`)) set.delete(each)
  }

  /** Records the pauses and blocked event loops among the simulation's events. */
  saw({ kind, subject, detail, timeMs }: LoggedEvent): void {
    if (kind !== 'process') return
    const text = String(detail)
    const stall = { process: subject, fromMs: timeMs }
    if (text === 'pause') this.stalls.push({ ...stall, kind: 'pause', untilMs: Infinity })
    else if (text.startsWith('block '))
      this.stalls.push({ ...stall, kind: 'block', untilMs: timeMs + Number(text.slice('block '.length)) })
    else if (text === 'resume') this.#resumed(subject, timeMs)
  }

  /** Fails the run with a violation of this invariant. */
  violated(invariant: string, message: string): void {
    this.#violated(new InvariantViolation(invariant, message))
  }

  /** Fails the run, if there is a violation. */
  report(violation: InvariantViolation | undefined): void {
    if (violation !== undefined) this.#violated(violation)
  }

  #resumed(process: string, nowMs: number): void {
    for (const [i, stall] of this.stalls.entries()) {
      const isOver = stall.process === process && stall.kind === 'pause' && stall.untilMs === Infinity
      if (isOver) this.stalls[i] = { ...stall, untilMs: nowMs }
    }
  }
}
