// Receipts live in memory, so they last only a minute. A key that must last longer also gets a record of its own in the store.
import { createHash } from 'node:crypto'
import { prefixRange, textFromBytes } from '../../../core/base/bytes.ts'
import { insist } from '../../../core/block/insist.ts'
import type { ActorKind } from '../actor-kind.ts'
import { actorLimits, type ActorParts, longCallMark, type Request } from '../actor-parts.ts'
import { receiptName } from './receipts.ts'
import { kvsOf } from '../homes/locator.ts'
import type { Partition } from './cell.ts'
import type { OwnerReads } from './owner-reads.ts'

/** A saga's nonce before the name of a step. A step may be repeated hours later, and its key may have come through other services. */
const stepKey = /[\da-f]{32}\./

/** Where the result of this call is kept. `undefined` if its receipt is enough. */
export function keptKeyOf(kind: ActorKind, request: Request): string | undefined {
  if (request.key === undefined || !(kind.keepsAllKeys || stepKey.test(request.key))) return undefined
  return kind.keys.results + createHash('sha256').update(receiptName(request)).digest('base64url')
}

/** The caller generated the key, because the call may outlast its receipt. */
export function isLongCall({ key }: Request): boolean {
  return key !== undefined && key.startsWith(longCallMark)
}

export function keepMsOf(kind: ActorKind, request: Request): number {
  return kind.hasTimeout && isLongCall(request) ? kind.maxCallMs + actorLimits.receiptMs : kind.keepKeysMs
}

const recheckMs = 60_000

/** Results from before a type was spread do not name their partition. They stay in the main store until they expire. */
export class KeptResults {
  readonly #parts: ActorParts
  readonly #reads: OwnerReads
  #hasOld = true
  #checkedMs = -Infinity

  constructor(parts: ActorParts, reads: OwnerReads) {
    this.#parts = parts
    this.#reads = reads
  }

  /** The result as JSON, if the call has run before. */
  async get(partition: Partition, key: string): Promise<string | undefined> {
    const own = { op: 'range', key: this.#parts.kind.keys.inHome(partition.index, key) } as const
    const [reply, old] = await Promise.all([
      partition.seat && this.#reads.read(partition, [own]),
      this.#inMain(key),
    ])
    const kv = (reply && kvsOf(reply)[0]) ?? old
    return kv && textFromBytes(kv.value)
  }

  async #inMain(key: string) {
    const { store, world, kind } = this.#parts
    const { signal, locator } = this.#reads.homes
    const nowMs = world.clock.monotonicMs()
    if (this.#hasOld && locator.homes?.isReady === true && nowMs - this.#checkedMs > recheckMs) {
      this.#checkedMs = nowMs
      const all = { ...prefixRange(kind.keys.results), countOnly: true }
      this.#hasOld = (await insist(world, signal, () => store.range(all, { signal }))).count > 0
    }
    return this.#hasOld
      ? (await insist(world, signal, () => store.range({ key }, { signal }))).kvs[0]
      : undefined
  }
}
