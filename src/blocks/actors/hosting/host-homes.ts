import { errorText } from '../../../core/base/error-text.ts'
import { putJson } from '../../../core/block/key-operations.ts'
import { loopFailed } from '../../../core/contracts/background-failure.ts'
import type { LeaseId, Store } from '../../../core/contracts/store.ts'
import { pause, pollUntil } from '../../../core/contracts/waiting.ts'
import type { ActorParts } from '../actor-parts.ts'
import type { View } from '../directory.ts'
import { mainHome, type ReachRecord } from '../homes/home-map.ts'
import { Locator } from '../homes/locator.ts'
import { Mover } from '../homes/mover.ts'
import { HomeLink } from './home-link.ts'

interface HostHomesOptions {
  readonly host: string
  readonly lease: LeaseId
  readonly signal: AbortSignal
}

const retryMs = 1_000

/** A host's links to the homes. It tells movers which of them it can use, and settles the move of one that has died. */
export class HostHomes {
  readonly locator: Locator
  readonly signal: AbortSignal
  /** Work in flight that began before the type was spread. It checks no fence, so no partition may move yet. */
  unfencedCount = 0
  readonly #parts: ActorParts
  readonly #options: HostHomesOptions
  readonly #links = new Map<Store, HomeLink>()
  readonly #tried = new Set<string>()
  #reach: ReachRecord = {}
  #view: View | undefined
  #isReporting = false
  #isRepairing = false

  constructor(parts: ActorParts, options: HostHomesOptions) {
    this.#parts = parts
    this.#options = options
    this.signal = options.signal
    this.locator = new Locator(parts, parts.kind.keys)
  }

  linkTo(store: Store): HomeLink {
    const link = this.#links.get(store) ?? new HomeLink(this.#parts.world, store)
    this.#links.set(store, link)
    return link
  }

  unfenced<T>(work: Promise<T>): Promise<T> {
    const end = (): void => void this.unfencedCount--
    this.unfencedCount++
    work.then(end, end)
    return work
  }

  /** All partitions must have their seats by the end of this turn. */
  viewChanged(view: View): void {
    this.#view = view
    this.locator.follow(view.homes)
    if (view.homes === undefined) return
    for (const name of [mainHome, ...view.homes.names]) if (!this.#tried.has(name)) void this.#connect(name)
    if (this.#isMoveOrphaned && !this.#isRepairing) void this.#repair()
  }

  get #isMoveOrphaned(): boolean {
    return this.#view?.homes?.move !== undefined && this.#view.hasMover !== true && !this.signal.aborted
  }

  async #connect(name: string): Promise<void> {
    const { world } = this.#parts
    const { signal } = this
    this.#tried.add(name)
    while (!signal.aborted && (name === mainHome || this.locator.homes?.names.includes(name) === true)) {
      try {
        await this.locator.open(name)
        await pollUntil(world, () => this.unfencedCount === 0, { everyMs: 20, timeoutMs: Infinity, signal })
        return await this.#report(name, true)
      } catch (error) {
        await this.#report(name, errorText(error).slice(0, 500))
      }
      await pause(world, retryMs, signal)
    }
    this.#tried.delete(name)
  }

  async #report(name: string, state: true | string): Promise<void> {
    const { store, world, kind } = this.#parts
    const { host, lease, signal } = this.#options
    if (this.#reach[name] === state) return
    this.#reach = { ...this.#reach, [name]: state }
    if (this.#isReporting) return
    this.#isReporting = true
    for (let stored: ReachRecord | undefined; stored !== this.#reach && !signal.aborted; ) {
      const reach = this.#reach
      try {
        await store.txn({ then: [putJson(kind.keys.reach(host), reach, lease)] })
        stored = reach
      } catch (error) {
        await loopFailed(world, signal, "could not report an actor host's homes; retrying", error, {
          actors: kind.name,
        })
        await pause(world, retryMs, signal)
      }
    }
    this.#isReporting = false
  }

  async #repair(): Promise<void> {
    const { world, kind } = this.#parts
    const { host, signal } = this.#options
    this.#isRepairing = true
    while (this.#isMoveOrphaned) {
      // The oldest host goes first. The others step in if it cannot reach the homes.
      await pause(world, 250 * Math.max(0, this.#view?.hosts.findIndex(({ id }) => id === host) ?? 0), signal)
      if (!this.#isMoveOrphaned) break
      await Mover.run(this.#parts, kind.name, signal).catch((error: unknown) =>
        loopFailed(world, signal, 'could not finish an interrupted move of actors; retrying', error, {
          actors: kind.name,
        }),
      )
      await pause(world, retryMs, signal)
    }
    this.#isRepairing = false
  }
}
