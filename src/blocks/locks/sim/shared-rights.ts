import type { Fence } from '../../../core/block/fencing.ts'
import {
  checkHeldTogether,
  type HeldPart,
  type TogetherRule,
} from '../../../testing/invariants/held-together.ts'
import {
  insisted,
  repeatedly,
  succeeded,
  tried,
  type User,
  useWhile,
} from '../../../testing/recipe-simulation/user.ts'
import { Workload, type WorkloadStage } from '../../../testing/recipe-simulation/workload.ts'

const lossCodes = ['lost', 'lease-not-found', 'stale-token']

/** What a simulated user holds: one lock, some permits, or several locks that were acquired together. */
export interface Holding {
  readonly token: number
  readonly isHeld: boolean
  readonly lost: AbortSignal
  readonly fences: readonly Fence[]
  readonly parts: readonly HeldPart[]
  release(): Promise<void>
}

/** One user's client of the lock or semaphore. */
interface Client {
  /** Acquires a random part of it. */
  take(): Promise<Holding>
  /** Acquires all of it, so that nobody else can hold any part. */
  takeAll(waitTimeout: string): Promise<Holding>
  close(): Promise<void>
}

export interface SharedKind {
  readonly prefix: string
  readonly rule: TogetherRule
  open(user: User): Client
}

/** The simulation's workload for read-write locks, multi-locks and semaphores. A rule says who may hold together. */
export class SharedRightsWorkload extends Workload<Holding> {
  readonly leavesNothingUnder: readonly string[]
  readonly #kind: SharedKind
  readonly counts = { beside: 0, gaveUpWaiting: 0 }

  constructor(stage: WorkloadStage, kind: SharedKind) {
    super(stage)
    this.#kind = kind
    this.leavesNothingUnder = [kind.prefix]
  }

  /** For the takeover test: acquires all parts, which the next user gets only after this one is killed. */
  async take(user: User): Promise<void> {
    const client = this.#kind.open(user)
    this.#recordHolding(user, await insisted(user, () => client.takeAll('1m')))
  }

  async use(user: User): Promise<void> {
    const client = this.#kind.open(user)
    const take = (): Promise<Holding> => (user.random.chance(0.1) ? client.takeAll('4s') : client.take())
    await repeatedly(user, client, async () => {
      const holding = await tried(user, take, lossCodes)
      if (holding === undefined) this.counts.gaveUpWaiting++
      else await this.#hold(user, holding)
    })
  }

  override look(): void {
    for (const holding of this.present.keys()) if (!holding.isHeld) this.present.delete(holding)
    const parts = [...this.present].map(([{ parts }, user]) => ({ user, parts }))
    const violation = checkHeldTogether(this.#kind.rule, parts)
    if (violation !== undefined) this.stage.observations.report(violation)
  }

  async #hold(user: User, holding: Holding): Promise<void> {
    this.#recordHolding(user, holding)
    await useWhile(user, () => holding.isHeld)
    user.observations.look()
    await succeeded(user, () => holding.release(), lossCodes)
    this.rounds++
  }

  #recordHolding(user: User, holding: Holding): void {
    for (const [i, fence] of holding.fences.entries())
      user.observations.shared(user, {
        name: holding.parts[i]?.name ?? '',
        token: fence.token,
        fence,
        lost: holding.lost,
        get isHeld() {
          return holding.isHeld
        },
      })
    this.present.set(holding, user.name)
    this.look()
    if (this.present.size > 1) this.counts.beside++
  }
}

/** Adapts a lock or permit to `Holding`. */
export function holdingOf(
  hold: Omit<Holding, 'fences' | 'parts'>,
  fences: readonly Fence[],
  parts: readonly HeldPart[],
): Holding {
  return {
    token: hold.token,
    lost: hold.lost,
    fences,
    parts,
    release: () => hold.release(),
    get isHeld() {
      return hold.isHeld
    },
  }
}
