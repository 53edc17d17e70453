import { insist } from '../../../core/block/insist.ts'
import type { Operation, TxnReply, TxnRequest } from '../../../core/contracts/store.ts'
import type { ActorParts } from '../actor-parts.ts'
import type { Partition } from './cell.ts'
import type { HostHomes } from './host-homes.ts'

/**
 * Reads the keys of a host's partitions without a round of consensus. Earlier owners wrote before this host's claim, and it knows
 * of every write since. So any replica that has reached the newest of those revisions is current.
 *
 * The partitions of a spread type are read through their seats instead.
 */
export class OwnerReads {
  readonly homes: HostHomes
  readonly #parts: ActorParts
  #revision = 0

  constructor(parts: ActorParts, homes: HostHomes) {
    this.#parts = parts
    this.homes = homes
  }

  /** Call it for each claim, write and tell in the main store, before anything depends on it. */
  saw(revision: number): void {
    this.#revision = Math.max(this.#revision, revision)
  }

  /** Makes later reads see what other processes have written so far. Reads through a seat always do. */
  async catchUp({ seat, index }: Partition): Promise<void> {
    if (seat !== undefined) return
    const { store, kind } = this.#parts
    const then = [{ op: 'range', key: kind.keys.owner(index) } as const]
    this.saw((await this.#inMain(() => store.txn({ then }))).revision)
  }

  /** Without a seat, the keys may belong to several partitions. */
  read({ seat }: Partition, then: readonly Operation[]): Promise<TxnReply> {
    if (seat !== undefined) return seat.txn({ then }, seat.isServed)
    return this.#inMain(() => this.#parts.store.txn({ then }, { minRevision: this.#revision }))
  }

  /** A write outside any actor's commit, which later reads will see. It must be safe to apply twice. */
  async write({ seat, index, token }: Partition, request: TxnRequest, isFenced = true): Promise<TxnReply> {
    if (seat !== undefined) return await seat.txn(request, seat.isOwned)
    const { store, kind } = this.#parts
    const owned = { target: 'createRevision', key: kind.keys.owner(index), op: '=', value: token } as const
    const compare = [...(request.compare ?? []), ...(isFenced ? [owned] : [])]
    const reply = await this.#inMain(() => this.homes.linkTo(store).txn({ ...request, compare }))
    this.saw(reply.revision)
    return reply
  }

  #inMain(call: () => Promise<TxnReply>): Promise<TxnReply> {
    return this.homes.unfenced(insist(this.#parts.world, this.homes.signal, call))
  }
}
