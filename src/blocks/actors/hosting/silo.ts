import { errorText } from '../../../core/base/error-text.ts'
import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import { insist } from '../../../core/block/insist.ts'
import { randomId } from '../../../core/block/names.ts'
import { loopFailed } from '../../../core/contracts/background-failure.ts'
import { logUserError } from '../../../core/contracts/log-user-error.ts'
import { limitsOf, type Store, type StoreLimits } from '../../../core/contracts/store.ts'
import { pause, pollUntil } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { isMissingKey } from '../../../core/encryption/key-check.ts'
import type { KeptLease } from '../../../core/leases/kept-lease.ts'
import { RefusalLog } from '../../../core/retries/refusal-wait.ts'
import type { Activation } from '../activation/activation.ts'
import { Attempts } from '../activation/attempts.ts'
import { Catalog } from '../activation/catalog.ts'
import { Dispatcher } from '../activation/dispatcher.ts'
import { partitionOf, sortable } from '../actor-keys.ts'
import type { ActorKind } from '../actor-kind.ts'
import type { ActorParts } from '../actor-parts.ts'
import { Deliveries } from '../delivery/deliveries.ts'
import { EndingHooks } from '../delivery/ending-hooks.ts'
import type { View } from '../directory.ts'
import { Monitors } from '../placement/monitors.ts'
import { OwnedPartitions } from '../placement/owned-partitions.ts'
import { Rebalancer } from '../placement/rebalancer.ts'
import type { Verdict } from '../retry-policy.ts'
import { HostHomes } from '../storage/host-homes.ts'
import { Writer } from '../storage/writer.ts'
import type { Shutdown } from './shutdown.ts'
import { startUpkeep } from './upkeep.ts'

export interface SiloSettings {
  readonly idleMs: number
  readonly maxAwake: number
  readonly lingerMs: number | undefined
  readonly deliveryLingerMs: number
  readonly instance?: string | undefined
}

/**
 * A host during one lease. It holds the runtime's components, which reach each other through it and end with it. They
 * call each other in circles, and callbacks would hide where each such call goes.
 */
export class Silo {
  readonly id: string
  readonly parts: ActorParts
  /** The main store. Use `partition.store` for the keys of a partition. */
  readonly store: Store
  readonly world: World
  readonly kind: ActorKind
  readonly limits: StoreLimits
  readonly lease: KeptLease
  readonly settings: SiloSettings
  readonly #ended = sharedAbortController()
  /** Fires when the silo ends. Its reason is a string. */
  readonly signal: AbortSignal = this.#ended.signal
  readonly partitions = new OwnedPartitions(this)
  readonly rebalancer = new Rebalancer(this)
  readonly homes: HostHomes
  readonly dispatcher: Dispatcher
  readonly catalog: Catalog
  readonly attempts: Attempts
  readonly writer: Writer
  readonly deliveries: Deliveries
  view: View = { hosts: [], owners: [] }
  /** Set when the host starts to close. */
  shutdown: Shutdown | undefined
  readonly #monitors: Monitors
  readonly #endings = new EndingHooks(this)
  readonly #refusals: RefusalLog
  #orderCount = 0

  constructor(parts: ActorParts, lease: KeptLease, settings: SiloSettings) {
    this.id = randomId(parts.world)
    this.parts = parts
    this.store = parts.store
    this.world = parts.world
    this.kind = parts.kind
    this.limits = limitsOf(parts.store.capabilities)
    this.lease = lease
    this.settings = settings
    this.homes = new HostHomes(this)
    this.dispatcher = new Dispatcher(this)
    this.catalog = new Catalog(this)
    this.attempts = new Attempts(this)
    this.writer = new Writer(this)
    this.deliveries = new Deliveries(this)
    this.#monitors = new Monitors(parts, this.id)
    this.#refusals = new RefusalLog(parts.world)
    startUpkeep(this)
    lease.onLost((reason) => this.end(reason.message))
  }

  get nowMs(): number {
    return this.world.clock.monotonicMs()
  }

  get isListed(): boolean {
    return this.view.hosts.some(({ id }) => id === this.id)
  }

  viewChanged(view: View): void {
    if (this.signal.aborted) return
    const wasListed = this.isListed
    this.view = view
    const hasLostPartition = this.partitions.all.some(
      ({ index, token }) => view.owners[index]?.token !== token,
    )
    if (hasLostPartition || (wasListed && !this.isListed))
      return this.end('its lease expired, or its keys were deleted from the store')
    this.#monitors.viewChanged(view)
    this.homes.viewChanged(view)
    this.partitions.viewChanged(view)
    this.rebalancer.viewChanged()
    this.#endings.viewChanged()
  }

  /** Stops at once. Callers repeat their unanswered calls at the next owner. */
  end(why: unknown): void {
    if (this.signal.aborted) return
    this.#ended.abort(errorText(why))
    this.partitions.apply(this.partitions.all, 'lose')
    this.shutdown?.close()
    this.writer.close()
    this.catalog.close()
    this.#monitors.close()
  }

  partitionOf(id: string): number {
    return partitionOf(id, this.view.owners.length)
  }

  /** Returns a unique suffix for a key. The suffixes of one actor increase, also across hosts. */
  nextOrder({ partition }: Activation): string {
    return `${sortable(partition.token)}.${sortable(++this.#orderCount)}.${this.id}`
  }

  /** Retries a call through outages, until the silo ends. */
  insist<T>(call: () => Promise<T>): Promise<T> {
    const result = insist(this.world, this.signal, call)
    if (this.store.encryption === undefined) return result
    return result.catch(async (error: unknown) => {
      await this.endIfLockedOut(error)
      throw error
    })
  }

  /** Leaves the actors to other hosts if this error is due to a key that the store uses, and not to a damaged value. */
  async endIfLockedOut(error: unknown): Promise<void> {
    const check = this.store.encryption?.check
    if (check === undefined || !isMissingKey(error)) return
    if (check.lockedOut === undefined) await check.check().catch(() => this.end(error))
    if (check.lockedOut !== undefined) this.end(check.lockedOut)
  }

  pause(ms: number): Promise<void> {
    return pause(this.world, ms, this.signal)
  }

  until(condition: () => boolean, timeoutMs = Infinity, signal: AbortSignal = this.signal): Promise<boolean> {
    return pollUntil(this.world, condition, { everyMs: 5, timeoutMs, signal })
  }

  /** Logs a failure of background work. A loop awaits it, and so slows down after a permanent error. */
  report(message: string, error: unknown, fields?: object): Promise<void> {
    return loopFailed(this.world, this.signal, message, error, { actors: this.kind.name, ...fields })
  }

  /** Logs a failed attempt of a tell, timer or effect. */
  logFailure(what: string, error: unknown, fields: object, verdict: Verdict): void {
    const { attempts, delayMs, hint, isCounted, isRefused } = verdict
    if (isRefused)
      this.#refusals.waits('an actor', { actors: this.kind.name, ...fields, error: errorText(error) })
    if (!isCounted) return
    const message = `${what}; ${delayMs === undefined ? 'moving it to the dead letters' : 'retrying'}`
    this.warn(message, error, { ...fields, attempts, ...(hint && { hint }) }, delayMs === undefined)
  }

  /** Logs an error of the user's code. `isFinal`: the work is not retried, and no caller hears of it. */
  warn(message: string, error: unknown, fields: object, isFinal = false): void {
    logUserError(this.world, isFinal ? 'final' : 'warn', message, error, {
      actors: this.kind.name,
      ...fields,
    })
  }
}
