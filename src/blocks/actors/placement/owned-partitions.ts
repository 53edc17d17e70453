// Takes over the partitions that the directory gives to this host, and routes each call by its partition's phase. A
// "straggler" is an actor that stays on a partition's former owner until its method ends.
import type { RangeRequest } from '../../../core/contracts/store.ts'
import { TimeSlices } from './time-slices.ts'
import { recallReceipts } from '../receipts/receipt-reader.ts'
import { asBuffer } from '../../../core/base/bytes.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { traceOperation } from '../../../core/contracts/tracing.ts'
import { actorLimits, type Request } from '../actor-parts.ts'
import type { View } from '../directory.ts'
import type { Silo } from '../hosting/silo.ts'
import type { Summarizer } from '../receipts/receipt-summary.ts'
import { partitionMask, readRecord } from '../receipts/receipts.ts'
import { nextOwnership, type OwnershipEffect, type OwnershipEvent } from './ownership-phases.ts'
import { Partition } from './partition.ts'

export class OwnedPartitions {
  /** The receipt log that partitions in the main store share. `mask` covers all that this host can write to. */
  readonly shared: { mask: string; receiptLog?: Summarizer } = { mask: '' }
  readonly #silo: Silo
  readonly #owned: (Partition | undefined)[] = []
  /** The last token of each partition that was taken. The view may show it for a while after its release. */
  readonly #lastTokens = new Map<number, number>()
  /** Stragglers that their former host has passed on, while their last receipt is read. */
  readonly #arriving = new Set<string>()
  #heldCount = 0
  #isClosed = false

  constructor(silo: Silo) {
    this.#silo = silo
  }

  get all(): Partition[] {
    return this.#owned.filter((each) => each !== undefined)
  }

  /** Delivers a call, has it resent, or holds it: a possible repeat waits until the former receipts are read. */
  receive(request: Request, index: number, token: number): void {
    const { dispatcher } = this.#silo
    const partition = this.#owned[index]
    if (partition === undefined || partition.token !== token || !partition.isOpen)
      return dispatcher.deliverLate(request)
    if (partition.elsewhere.size > 0 && partition.elsewhere.has(request.id)) return request.again(false)
    if (partition.phase === 'serving' || (!request.isRepeat && request.key === undefined))
      return dispatcher.deliver(request, partition)
    if (partition.store.isStalled) return request.again(false)
    if (this.#heldCount >= actorLimits.callsMax) {
      const message = `${this.#heldCount} calls are already waiting for actors to move to this host; retry later`
      return request.refuse(refusal('overloaded', message))
    }
    this.#heldCount++
    partition.held.push(request)
  }

  /** Adopts the actors that a former owner has finished with, and takes over newly assigned partitions. */
  viewChanged(view: View): void {
    const silo = this.#silo
    for (const partition of this.all) {
      partition.store.follow(view)
      for (const [id, token] of partition.elsewhere)
        if (view.finishing?.has(id) !== true) void this.#adoptStraggler(partition, id, token)
    }
    const gained: Partition[] = []
    for (const [index, owner] of view.owners.entries())
      if (owner?.host.id === silo.id && this.#lastTokens.get(index) !== owner.token)
        gained.push(new Partition(silo, index, owner.token))
    if (gained.length > 0) this.#takeOver(gained, view)
  }

  /** The only place that changes a partition's phase. */
  apply(partitions: readonly Partition[], event: OwnershipEvent): void {
    for (const partition of partitions) {
      const { phase, effects } = nextOwnership(partition.phase, event)
      partition.phase = phase
      for (const effect of effects) this.#perform(partition, effect)
    }
  }

  /** Also closes the partitions whose claim is still in flight. */
  closeAll(): void {
    this.#isClosed = true
    this.apply(this.all, 'close')
  }

  updateMask(): void {
    this.shared.mask = partitionMask(this.all, this.#silo.view.owners.length)
    this.shared.receiptLog = undefined
  }

  #perform(partition: Partition, effect: OwnershipEffect): void {
    switch (effect) {
      case 'startDeliveries':
        return this.#silo.deliveries.open(partition)
      case 'forget':
        this.#owned[partition.index] = undefined
        return this.#silo.deliveries.release(partition)
      case 'routeHeldCalls':
        this.#heldCount -= partition.held.length
        for (const request of partition.held.splice(0)) {
          // A call that nobody awaits any more must not wake its actor.
          if (request.deadlineMs <= this.#silo.nowMs) request.again(false)
          else this.receive(request, partition.index, partition.token)
        }
    }
  }

  #takeOver(gained: readonly Partition[], view: View): void {
    const silo = this.#silo
    const byIndex = new Map(gained.map((partition) => [partition.index, partition]))
    for (const [id, { token }] of view.finishing ?? [])
      byIndex.get(silo.partitionOf(id))?.elsewhere.set(id, token)
    // A straggler may have written after the claim, and be gone from this view already.
    silo.homes.main.saw(Math.max(view.revision ?? 0, ...gained.map(({ token }) => token)))
    if (this.#isClosed) this.apply(gained, 'close')
    for (const partition of gained) {
      this.#owned[partition.index] = partition
      this.#lastTokens.set(partition.index, partition.token)
      partition.store.follow(view)
      silo.deliveries.open(partition)
      void silo.deliveries.outbox.sweep(partition)
    }
    silo.deliveries.crashGuard.sweepSoon()
    this.updateMask()
    traceOperation({ name: 'althing.actors.takeOver', subject: silo.kind.name }, () =>
      recallPartitions(silo, gained, (partition) => this.apply([partition], 'recovered')),
    ).catch((error: unknown) => silo.end(error))
  }

  /** Takes over a straggler from the former owner with this token. */
  async #adoptStraggler(partition: Partition, id: string, token: number): Promise<void> {
    const silo = this.#silo
    const name = `${partition.token}/${id}`
    if (this.#arriving.has(name)) return
    this.#arriving.add(name)
    silo.homes.main.saw(silo.view.revision ?? 0)
    try {
      for (const { value } of await partition.store.endStraggler(id, token))
        readRecord(asBuffer(value), new Map([[partition.index, partition.receipts]]))
    } catch (error) {
      if (partition.phase !== 'released') return silo.end(error)
    }
    this.#arriving.delete(name)
    partition.elsewhere.delete(id)
    silo.deliveries.open(partition)
  }
}

// Reads the receipts (results of recent calls) that former owners have left for these partitions. It reports each
// partition as soon as its own store has answered.
async function recallPartitions(
  silo: Silo,
  partitions: readonly Partition[],
  onRecalled: (partition: Partition) => void,
): Promise<void> {
  const { store, world, kind, view, signal } = silo
  const wanted = new Map(partitions.map(({ index, receipts }) => [index, receipts]))
  const mask = partitionMask(partitions, view.owners.length)
  const slices = new TimeSlices(world)
  const range = (request: RangeRequest) =>
    silo.insist(() => store.range({ ...request, skipCount: true }, { signal }))
  const shared = silo.homes.beforeMoves(
    recallReceipts({ root: kind.keys.receipts, wanted, mask, slices, range }),
  )
  const recallOwn = ({ index, receipts, store }: Partition, root: string): Promise<void> =>
    recallReceipts({ root, wanted: new Map([[index, receipts]]), slices, range: (page) => store.range(page) })
  await Promise.all(
    partitions.map(async (partition) => {
      await Promise.all([shared, ...partition.store.ownReceipts.map((root) => recallOwn(partition, root))])
      onRecalled(partition)
    }),
  )
}
