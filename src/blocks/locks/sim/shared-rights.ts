import type { Fence } from '../../../core/block/fencing.ts'
import {
  checkHeldTogether,
  type HeldPart,
  type TogetherRule,
} from '../../../testing/invariants/held-together.ts'
import { lossCodes, type User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'
import { heldWhile } from '../../../testing/recipe-simulation/recipe-observations.ts'

/** What a simulated user holds: one lock, some permits, or several locks that were acquired together. */
export interface Holding {
  readonly handle: { readonly isHeld: boolean; readonly lost: AbortSignal; release(): Promise<void> }
  readonly fences: readonly Fence[]
  readonly parts: readonly HeldPart[]
}

/** One user's client of the lock or semaphore. */
export interface Client {
  /** Acquires a random part of it. */
  take(): Promise<Holding>
  /** Acquires all of it, so that nobody else can hold any part. */
  takeAll(waitTimeout: string): Promise<Holding>
  close(): Promise<void>
}

/** The simulation's workload for read-write locks, multi-locks and semaphores. A rule says who may hold together. */
export abstract class SharedRightsWorkload extends Workload<Holding> {
  readonly counts = { beside: 0, gaveUpWaiting: 0 }
  protected abstract readonly rule: TogetherRule

  protected abstract open(user: User): Client

  /** For the takeover test: acquires all parts, which the next user gets only after this one is killed. */
  async take(user: User): Promise<void> {
    const client = this.open(user)
    this.#recordHolding(user, await user.insisted(() => client.takeAll('1m')))
  }

  async use(user: User): Promise<void> {
    const client = this.open(user)
    const take = (): Promise<Holding> => (user.random.chance(0.1) ? client.takeAll('4s') : client.take())
    await user.repeatWith(client, async () => {
      const holding = await user.tried(take, lossCodes)
      if (holding === undefined) this.counts.gaveUpWaiting++
      else await this.#hold(user, holding)
    })
  }

  override look(): void {
    for (const holding of this.present.keys()) if (!holding.handle.isHeld) this.present.delete(holding)
    const parts = [...this.present].map(([{ parts }, user]) => ({ user, parts }))
    this.stage.observations.report(checkHeldTogether(this.rule, parts))
  }

  async #hold(user: User, holding: Holding): Promise<void> {
    this.#recordHolding(user, holding)
    await user.useWhile(() => holding.handle.isHeld)
    user.observations.look()
    await user.succeeded(() => holding.handle.release(), lossCodes)
    this.rounds++
  }

  #recordHolding(user: User, holding: Holding): void {
    const { handle, fences, parts } = holding
    const isHeld = () => handle.isHeld
    for (const [i, fence] of fences.entries()) {
      const right = { name: parts[i]?.name ?? '', token: fence.token, fence, lost: handle.lost }
      user.observations.shared(user, heldWhile(isHeld, right))
    }
    this.present.set(holding, user.name)
    this.look()
    if (this.present.size > 1) this.counts.beside++
  }
}
