import { anySignal } from '../../core/base/any-signal.ts'
import type { StoreParts } from '../../core/block/store-parts.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import type { CallOptions, Store, TxnReply, TxnRequest, Fence } from '../../core/contracts/store.ts'
import type { Timer } from '../../core/contracts/world.ts'
import { endTxn, userTxn, type EndWrites, assertSameStore } from '../../core/store/user-txn.ts'
import type { ExclusiveHold } from '../../core/block/exclusive-hold.ts'
import { type FenceStamp, fenceCompare, fencedTxn, staleToken } from '../../core/block/fencing.ts'
import { keySegment } from '../../core/block/names.ts'
import { announceLater } from './announcement.ts'
import type { LockEntry } from './lock-entry.ts'
import type { MultiLock } from './lock-types.ts'
import { callOptions } from '../../core/contracts/known-options.ts'

/** Each name adds a write, a comparison and reads to one transaction. */
const maxNames = 32

/** Checks the names, and returns them sorted and without duplicates. */
export function namesWanted(names: readonly string[]): readonly string[] {
  if (!Array.isArray(names) || names.length === 0) throw invalidArgument('names', names, 'at least one name')
  for (const name of names) keySegment('names', name)
  const wanted = [...new Set(names)].sort()
  if (wanted.length <= maxNames) return wanted
  throw invalidArgument('names', `${wanted.length} names`, `at most ${maxNames} different ones`)
}

export interface MultiLockParts extends StoreParts {
  readonly names: readonly string[]
  /** One hold for each name, all on one lease. */
  readonly holds: readonly ExclusiveHold[]
  readonly entry: LockEntry
}

/** The handle that `locks.acquireAll` returns. Its locks share one lease, and losing one means losing all. */
export class MultiLockHandle implements MultiLock {
  readonly names: readonly string[]
  readonly fences: MultiLock['fences']
  readonly lost: AbortSignal
  readonly stamp: FenceStamp
  readonly #store: Store
  readonly #holds: readonly ExclusiveHold[]
  readonly #announcements: readonly (Timer | undefined)[]
  readonly #onEnd: () => void
  #isReleased = false

  constructor({ store, world, names, holds, entry }: MultiLockParts, onEnd: () => void) {
    this.names = names
    this.fences = holds.map(({ fence }, i) => ({ name: names[i] ?? '', ...fence }))
    this.lost = anySignal(holds.map((hold) => hold.lost))
    this.stamp = { token: this.token }
    this.#store = store
    this.#holds = holds
    this.#announcements = holds.map((hold) => announceLater(world, hold, () => entry))
    this.#onEnd = onEnd
  }

  get fence(): readonly Fence[] {
    return this.fences
  }

  get token(): number {
    return this.fences[0]?.token ?? 0
  }

  get isHeld(): boolean {
    return !this.#isReleased && this.#holds.every(({ isHeld }) => isHeld)
  }

  validUntilMs(): number {
    return Math.min(...this.#holds.map((hold) => hold.validUntilMs()))
  }

  guard(operations: EndWrites): TxnRequest {
    const { compare, then } = endTxn(operations)
    return { compare: [...this.fences.map(fenceCompare), ...compare], then }
  }

  async txn(request: TxnRequest, options?: CallOptions): Promise<TxnReply> {
    options = callOptions(options)
    if (this.lost.aborted) throw this.lost.reason
    const ended = this.fences.find((_, i) => this.#isReleased || this.#holds[i]?.isHeld !== true)
    if (ended !== undefined) throw staleToken(ended)
    await assertSameStore(request, this.fences[0] as Fence, this.#store, options)
    return await fencedTxn(this.#store, this.fences, userTxn(request), options)
  }

  async release(): Promise<void> {
    this.#isReleased = true
    for (const announcement of this.#announcements) announcement?.cancel()
    this.#onEnd()
    await Promise.all(this.#holds.map((hold) => hold.release()))
  }

  close(): Promise<void> {
    return this.release()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release()
  }
}
