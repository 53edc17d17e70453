import { putJson } from '../../../core/block/key-operations.ts'
import { traceOperation } from '../../../core/contracts/tracing.ts'
import type { OwnerRecord } from '../actor-keys.ts'
import type { LiveHost } from '../directory.ts'
import type { Silo } from '../hosting/silo.ts'
import { handOver } from './handover.ts'
import { claimPartitions } from './owner-keys.ts'
import type { Partition } from './partition.ts'
import { planMoves } from './placement.ts'
import { passOnStragglers } from './stragglers.ts'

/** The pause between two steps of a handover. It grows with each actor unloaded, which the new host must load. */
const stepMs = { min: 500, perActor: 1, max: 10_000 }

/** Claims and releases partitions for one host, until `planMoves` asks for nothing more. */
export class Rebalancer {
  readonly #silo: Silo
  readonly #pinning = new Set<Partition>()
  #isRunning = false
  #isReleasing = false

  constructor(silo: Silo) {
    this.#silo = silo
  }

  /** True if this host should claim some free partitions. */
  get hasClaims(): boolean {
    return planMoves(this.#silo.view, this.#silo.id).claim.length > 0
  }

  viewChanged(): void {
    if (!this.#isRunning) void this.#run()
  }

  /** Hands partitions over, unless a handover is running. It does not wait for actors that stay to finish a method. */
  async release(partitions: readonly Partition[], announce?: () => Promise<unknown>): Promise<void> {
    if (this.#isReleasing || partitions.length === 0) return
    const silo = this.#silo
    this.#isReleasing = true
    const moved = handOver(silo, partitions, announce)
    const passedOn = moved.then((stragglers) => passOnStragglers(silo, stragglers))
    silo.homes.beforeMoves(passedOn).catch((error: unknown) => silo.end(error))
    await Promise.allSettled([moved])
    this.#isReleasing = false
  }

  /** True if this host lacks the method, and the partition will move to a host that has it. */
  movesFor(partition: Partition, method: string): boolean {
    if (this.#silo.kind.methods.has(method)) return false
    return this.pin(partition, (host) => host.methods.includes(method))
  }

  /** Moves the partition to a host with newer code, if any. The pin ends with this host, so a deploy leaves none. */
  pin(partition: Partition, canServe: (host: LiveHost) => boolean): boolean {
    const { store, kind, view, lease } = this.#silo
    const candidates = view.hosts.filter((host) => host.isLeaving !== true && canServe(host))
    const host = candidates[partition.index % candidates.length]?.id
    if (host === undefined) return false
    if (this.#pinning.has(partition) || view.pins?.get(partition.index) === host) return true
    this.#pinning.add(partition)
    void store
      .txn({ then: [putJson(kind.keys.pins + partition.index, { host } satisfies OwnerRecord, lease.id)] })
      .catch((error: unknown) => this.#silo.report('could not move actors to a newer host', error))
      .finally(() => this.#pinning.delete(partition))
    return true
  }

  /** Follows the plan, one step at a time. A claim counts only once the view shows it, so its reply is not needed. */
  async #run(): Promise<void> {
    const silo = this.#silo
    const span = { name: 'althing.actors.handOver', subject: silo.kind.name }
    this.#isRunning = true
    while (!silo.signal.aborted && silo.shutdown === undefined) {
      const { view } = silo
      const { claim, release } = planMoves(view, silo.id)
      if (claim.length + release.length === 0) break
      const loadedBefore = silo.catalog.size
      const leaving = silo.partitions.all.filter(({ index }) => release.includes(index))
      try {
        if (claim.length > 0) await claimPartitions(silo, claim)
        else await traceOperation(span, () => this.release(leaving))
      } catch (error) {
        await silo.report('could not rebalance actors', error)
      }
      // A host that has just released may have to claim at once, if another one dies.
      const isDue = (): boolean =>
        silo.view !== view && (claim.length > 0 || silo.view.pins?.size !== view.pins?.size || this.hasClaims)
      const reloadMs = claim.length > 0 ? 0 : (loadedBefore - silo.catalog.size) * stepMs.perActor
      await silo.until(isDue, Math.min(stepMs.max, Math.max(stepMs.min, reloadMs)))
    }
    this.#isRunning = false
  }
}
