import type { Sent } from '../../../src/core/contracts/protobuf.ts'
import type {
  deleteRequest,
  EtcdCompare,
  EtcdOperation,
  EtcdRangeRequest,
  EtcdTxnRequest,
  putRequest,
} from '../../../src/engines/etcd/messages.ts'
import type { SeededRandom } from '../../../src/testing/world/seeded-random.ts'

/** Few, so that requests meet, and so that etcd's sort is stable. */
const keys = ['a', 'a\u0000', 'ab', 'b', 'b/1', 'b/2', 'c', '\u00ff']
const values = ['', 'x', 'xy', 'y', '\u00e9']
export const leaseIds = [1n, 77n, 2n ** 53n + 1n, 2n ** 63n - 1n]

/** Requests of etcd's KV service, right and wrong. They leave out only what the door's page lists as different. */
export class RandomRequests {
  /** The newest of the store. */
  revision = 1
  readonly random: SeededRandom

  constructor(random: SeededRandom) {
    this.random = random
  }

  nearRevision(): number {
    return this.random.chance(0.05)
      ? this.random.pick([-1, 2 ** 62])
      : Math.max(1, this.revision - this.random.integer(-1, 12))
  }

  range(revision = this.nearRevision()): EtcdRangeRequest {
    const bound = (): number => (this.random.chance(0.12) ? this.nearRevision() : 0)
    const sortTarget = this.random.chance(0.5) ? this.random.pick([1, 2, 3, 4]) : 0
    const sortOrder = this.random.pick([0, 1, 2])
    return {
      ...this.#keyRange(true),
      sortTarget,
      sortOrder,
      // Given a target and no order, etcd cuts the range before it sorts.
      limit: sortTarget !== 0 && sortOrder === 0 ? 0 : this.random.pick([0, 0, 1, 2, 3, -1, 2n ** 63n - 1n]),
      revision: this.random.chance(0.3) ? revision : 0,
      keysOnly: this.random.chance(0.2),
      countOnly: this.random.chance(0.1),
      serializable: this.random.chance(0.2),
      minModRevision: bound(),
      maxModRevision: bound(),
      minCreateRevision: bound(),
      maxCreateRevision: bound(),
    }
  }

  /** `fault`: the one way in which it may fail on the state of the store. With two, etcd and the door may name different ones. */
  put(fault: 'lease' | 'key' | 'none'): Sent<typeof putRequest> {
    const ignoreValue = fault === 'key' && this.random.chance(0.4)
    const ignoreLease = fault === 'key' && this.random.chance(0.4)
    return {
      key: this.#key(),
      value: ignoreValue && this.random.chance(0.95) ? undefined : this.#value(),
      lease:
        (fault === 'lease' && this.random.chance(0.7)) || (ignoreLease && this.random.chance(0.05))
          ? this.random.pick(leaseIds)
          : 0n,
      prevKv: this.random.chance(0.5),
      ignoreValue,
      ignoreLease,
    }
  }

  /** In a transaction it has an end: etcd overlooks that a delete without one covers a key that is put. */
  deletion(mayBeEndless: boolean): Sent<typeof deleteRequest> {
    return { ...this.#keyRange(mayBeEndless), prevKv: this.random.chance(0.5) }
  }

  txn(
    fault = this.random.pick(['lease', 'key', 'revision', 'none'] as const),
    depth = 0,
    isRead = this.random.chance(0.3),
  ): EtcdTxnRequest {
    const operation = (): EtcdOperation => {
      if (depth < 2 && this.random.chance(0.15)) return { txn: this.txn(fault, depth + 1, isRead) }
      if (isRead || this.random.chance(0.35))
        return { range: this.range(fault === 'revision' ? Math.max(0, this.nearRevision()) : 0) }
      // etcd overlooks that one inner transaction deletes what an earlier one puts, so those either put or delete.
      return (depth === 0 ? this.random.chance(0.7) : fault !== 'none')
        ? { put: this.put(fault === 'revision' ? 'none' : fault) }
        : { delete: this.deletion(false) }
    }
    return {
      compare: this.#some(2, () => this.#compare()),
      success: this.#some(3, operation),
      failure: this.#some(3, operation),
    }
  }

  #compare(): EtcdCompare {
    const common = {
      ...(this.random.chance(0.3) ? this.#keyRange(true) : { key: this.#key() }),
      result: this.random.pick([0, 1, 2, 3]),
    }
    const revision = this.random.chance(0.4) ? 0 : this.nearRevision()
    return this.random.pick<EtcdCompare>([
      { ...common, target: 0, version: this.random.pick([-1, 0, 0, 1, 2]) },
      { ...common, target: 1, createRevision: revision },
      { ...common, target: 2, modRevision: revision },
      { ...common, target: 3, value: this.#value() },
      { ...common, target: 4, lease: this.random.pick([0n, ...leaseIds]) },
    ])
  }

  #keyRange(mayBeEndless: boolean): { key: string; rangeEnd: string } {
    const [key, end] = [this.#key(), this.random.pick(keys)]
    if (this.random.chance(0.3)) return { key, rangeEnd: '' }
    if (mayBeEndless) return { key, rangeEnd: this.random.chance(0.5) ? '\u0000' : end }
    return { key, rangeEnd: end > key ? end : '' }
  }

  #key(): string {
    return this.random.chance(0.003) ? '' : this.random.pick(keys)
  }

  #value(): Uint8Array {
    return Buffer.from(this.random.pick(values))
  }

  #some<T>(maxCount: number, make: () => T): T[] {
    return Array.from({ length: this.random.integer(0, maxCount) }, make)
  }
}
