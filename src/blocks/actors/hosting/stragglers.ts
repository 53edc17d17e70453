import { byteStringFromText, prefixRange } from '../../../core/base/bytes.ts'
import { insist } from '../../../core/block/insist.ts'
import { deleteKey, isPresent, putJson, writtenAt } from '../../../core/block/key-operations.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { type Compare, limitsOf, type LeaseId } from '../../../core/contracts/store.ts'
import { pause, settledWithin } from '../../../core/contracts/waiting.ts'
import type { ActorParts } from '../actor-parts.ts'
import { hasLegacyHost, viewOf } from '../directory.ts'
import type { Cell } from './cell.ts'
import type { Stage } from './stage.ts'
import { stallMs } from './home-link.ts'
import { writeAsOwner } from './ownership.ts'

interface StragglerOptions {
  readonly host: string
  readonly lease: LeaseId
  readonly signal: AbortSignal
  readonly stage: Stage
}

/**
 * Actors that stay on this host to finish a method after their partition has moved. Each has a key on the host's lease.
 * The key fences the actor's last write, and the next owner does not load the actor until it is gone.
 * In a spread type, a second key in the actor's home is the fence, and the next owner deletes it.
 */
export class Stragglers {
  readonly #parts: ActorParts
  readonly #options: StragglerOptions
  readonly #batchSize: number

  constructor(parts: ActorParts, options: StragglerOptions) {
    this.#parts = parts
    this.#options = options
    this.#batchSize = limitsOf(parts.store.capabilities).txnOperationsMax
  }

  /** Call it while this host still owns their closed partitions. False if they cannot be fenced. */
  async keep(cells: readonly Cell[]): Promise<boolean> {
    const { keys } = this.#parts.kind
    const { host, lease, signal } = this.#options
    const isSpread = cells.some(({ partition }) => partition.seat !== undefined)
    const noLegacyHost = isSpread ? undefined : await this.#withoutLegacyHost()
    if (isSpread ? !(await this.#fenceInHomes(cells)) : noLegacyHost === undefined) return false
    const keyOf = ({ id, partition }: Cell): string =>
      `${keys.finishing}${partition.index}/${partition.token}/${host}/${byteStringFromText(id)}`
    for (const some of this.#batches(cells)) {
      const partitions = [...new Set(some.map(({ partition }) => partition))]
      if (
        !(await writeAsOwner(
          this.#parts,
          signal,
          partitions,
          some.map((cell) => putJson(keyOf(cell), {}, lease)),
        ))
      )
        throw new Error('another host has taken over its actors')
    }
    for (const cell of cells) {
      const key = keyOf(cell)
      cell.extend().fence = {
        key,
        receiptKey: this.#keyIn('receipts/late', cell),
        compare:
          noLegacyHost === undefined
            ? [isPresent(this.#keyIn('late', cell)), isPresent(keys.fence(cell.partition.index))]
            : [isPresent(key), noLegacyHost],
      }
    }
    return true
  }

  /** Call it once their partitions are free. Passes each actor on as soon as its method's changes are stored. */
  async passOn(cells: readonly Cell[]): Promise<void> {
    const { signal, stage } = this.#options
    const left = new Set(cells)
    while (left.size > 0 && !signal.aborted) {
      const done = [...left].filter((cell) => stage.dropIfDone(cell))
      for (const cell of done) left.delete(cell)
      for (const some of this.#batches(done)) {
        const then = some.map(({ extras }) => deleteKey(extras?.fence?.key as string))
        await insist(this.#parts.world, signal, () => this.#parts.store.txn({ then }))
      }
      // Every process rebuilds its view at each deletion.
      await pause(this.#parts.world, Math.max(20, left.size / 10), signal)
    }
  }

  /** Fails once a host of 0.2 has joined, which would not wait for stragglers. `undefined` if one is listed already. */
  async #withoutLegacyHost(): Promise<Compare | undefined> {
    const { store, world, kind } = this.#parts
    const { signal } = this.#options
    const { keys } = kind
    // In this order: such a host either shows in the list, or overwrites the key later.
    const [parts] = (await insist(world, signal, () => store.range({ key: keys.parts }))).kvs
    const { kvs } = await insist(world, signal, () => readWholeRange(store, prefixRange(keys.hosts)))
    return hasLegacyHost(viewOf(keys, 0, kvs)) ? undefined : writtenAt(keys.parts, parts?.modRevision ?? 0)
  }

  /** False if a home does not answer. The next owner deletes the keys that are left over. */
  async #fenceInHomes(cells: readonly Cell[]): Promise<boolean> {
    let left = cells.length
    const writes = cells.map(async (cell) => {
      const { seat } = cell.partition
      await seat?.txn({ then: [putJson(this.#keyIn('late', cell), {})] }, seat.isOwned)
      left--
    })
    await settledWithin(this.#parts.world, Promise.all(writes), 2 * stallMs)
    return left === 0
  }

  #keyIn(family: 'late' | 'receipts/late', { id, partition }: Cell): string {
    return this.#parts.kind.keys.of(family, partition.index, `${partition.token}/${id}`)
  }

  *#batches(cells: readonly Cell[]): Generator<readonly Cell[]> {
    for (let at = 0; at < cells.length; at += this.#batchSize) yield cells.slice(at, at + this.#batchSize)
  }
}
