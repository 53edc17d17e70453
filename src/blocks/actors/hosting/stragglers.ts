import { byteStringFromText, prefixRange } from '../../../core/base/bytes.ts'
import { insist } from '../../../core/block/insist.ts'
import { deleteKey, putJson, writtenAt } from '../../../core/block/key-operations.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { limitsOf, type LeaseId, type TxnRequest } from '../../../core/contracts/store.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { ActorParts } from '../actor-parts.ts'
import { hasLegacyHost, viewOf } from '../directory.ts'
import type { Cell } from './cell.ts'
import type { Stage } from './stage.ts'

interface StragglerOptions {
  readonly host: string
  readonly lease: LeaseId
  readonly signal: AbortSignal
  readonly stage: Stage
}

/**
 * Actors that stay on this host to finish a method after their partition has moved. Each has a key on the host's lease.
 * The key fences the actor's last write, and the next owner does not load the actor until it is gone.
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

  /** Call it while this host still owns their closed partitions. False if a host of 0.2 is listed, which would not wait for them. */
  async keep(cells: readonly Cell[]): Promise<boolean> {
    const { store, world, kind } = this.#parts
    const { host, lease, signal } = this.#options
    const { keys } = kind
    // In this order: such a host either shows in the list, or overwrites the key later.
    const [parts] = (await insist(world, signal, () => store.range({ key: keys.parts }))).kvs
    const { kvs } = await insist(world, signal, () => readWholeRange(store, prefixRange(keys.hosts)))
    if (hasLegacyHost(viewOf(keys, 0, kvs))) return false
    const noLegacyHost = writtenAt(keys.parts, parts?.modRevision ?? 0)
    const keyOf = ({ id, partition }: Cell): string =>
      `${keys.finishing}${partition.index}/${partition.token}/${host}/${byteStringFromText(id)}`
    await this.#inBatches(cells, (some) => ({
      compare: [...new Set(some.map(({ partition }) => partition))].map(({ index, token }) => ({
        target: 'createRevision',
        key: keys.owner(index),
        op: '=',
        value: token,
      })),
      then: some.map((cell) => putJson(keyOf(cell), {}, lease)),
    }))
    for (const cell of cells) {
      const receiptKey = keys.of('receipts/late', cell.partition.index, `${cell.partition.token}/${cell.id}`)
      cell.extend().fence = { key: keyOf(cell), noLegacyHost, receiptKey }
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
      await this.#inBatches(done, (some) => ({
        then: some.map(({ extras }) => deleteKey(extras?.fence?.key as string)),
      }))
      // Every process rebuilds its view at each deletion.
      await pause(this.#parts.world, Math.max(20, left.size / 10), signal)
    }
  }

  async #inBatches(cells: readonly Cell[], txnOf: (some: readonly Cell[]) => TxnRequest): Promise<void> {
    const { store, world } = this.#parts
    for (let at = 0; at < cells.length; at += this.#batchSize) {
      const txn = txnOf(cells.slice(at, at + this.#batchSize))
      const { succeeded } = await insist(world, this.#options.signal, () => store.txn(txn))
      if (!succeeded) throw new Error('another host has taken over its actors')
    }
  }
}
