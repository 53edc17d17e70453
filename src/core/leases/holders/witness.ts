import { withAnySignal } from '../../base/any-signal.ts'
import { backoffMs } from '../../base/backoff.ts'
import { prefixRange } from '../../base/bytes.ts'
import { errorText } from '../../base/error-text.ts'
import { objectFromBytes } from '../../base/json-bytes.ts'
import { deleteKey, putJson, writtenAt } from '../../block/key-operations.ts'
import { readWholeRange } from '../../block/range-pages.ts'
import { isPermanent } from '../../contracts/background-failure.ts'
import { forUpkeep, untilTickMs } from '../../contracts/beat.ts'
import { ifError } from '../../contracts/errors.ts'
import type { KeyValue, LeaseId } from '../../contracts/store.ts'
import { pause } from '../../contracts/waiting.ts'
import {
  type HolderParts,
  type LeaseMark,
  marksPrefix,
  type ProcessEntry,
  processesPrefix,
  sealOf,
} from './holder-records.ts'

/** Another process that holds leases. Its entry is in `kv`, and `left` fires when that is deleted. */
interface OtherProcess {
  kv: KeyValue
  entry: Partial<ProcessEntry>
  readonly left: AbortController
  /** True if it runs on this machine, which can tell whether it is alive. */
  isNear: boolean
  nextCheckMs: number
}

const tickMs = 2_000
/** Each process checks the renewals of this many others: the next ones in key order. */
const maxChecked = 2
/** A lease with less than this share of its TTL left is overdue. Renewals leave at least two thirds. */
const overdueShare = 0.6
const recheckPauses = { minMs: 50, maxMs: 2_000 }
const maxRevokes = 64
const waitMessage =
  'a process has stopped answering, but may be alive; its locks and work wait until its leases expire'

/**
 * Ends the leases of a process that is proved dead: we own the folder that it owned, or our machine says so. A
 * process that is only silent may still be working, so it keeps its leases, and one line is logged
 * (docs/design/leases-and-outages.md#proof-of-death-ends-a-lease-at-once).
 */
export class Witness {
  readonly #parts: HolderParts
  readonly #ownKey: string
  readonly #signal: AbortSignal
  readonly #others = new Map<string, OtherProcess>()

  constructor(parts: HolderParts, ownKey: string, signal: AbortSignal) {
    this.#parts = parts
    this.#ownKey = ownKey
    this.#signal = signal
  }

  /** Updates the known processes from their entries. Resolves when each new one has been examined once. */
  async see(kvs: ReadonlyMap<string, KeyValue>): Promise<void> {
    for (const [key, { left }] of this.#others) if (!kvs.has(key) && this.#others.delete(key)) left.abort()
    const examined: Promise<void>[] = []
    for (const kv of kvs.values()) {
      const known = this.#others.get(kv.key)
      if (kv.key === this.#ownKey || known?.kv.modRevision === kv.modRevision) continue
      const entry = objectFromBytes<ProcessEntry>(kv.value) ?? {}
      const other = known ?? { kv, entry, left: new AbortController(), isNear: false, nextCheckMs: 0 }
      this.#others.set(kv.key, Object.assign(other, { kv, entry }))
      if (known === undefined) examined.push(new Promise((done) => void this.#follow(other, done)))
    }
    await Promise.all(examined)
  }

  /** Checks the renewals of the processes on other machines, until the signal fires. */
  async run(): Promise<void> {
    const { world } = this.#parts
    while (!this.#signal.aborted) {
      const remote = [...this.#others.values()].filter(({ isNear }) => !isNear)
      // The order is a ring that starts after this process's own key.
      const order = ({ kv }: OtherProcess): string => `${kv.key < this.#ownKey ? 1 : 0}${kv.key}`
      remote.sort((a, b) => (order(a) < order(b) ? -1 : 1))
      try {
        await this.#checkRenewals(remote)
      } catch (error) {
        if (!this.#mayRetry(error)) break
      }
      await pause(forUpkeep(world), untilTickMs(world.clock, tickMs), this.#signal)
    }
  }

  /** Follows a process on this machine until it dies. `examine` returns true once there is nothing more to find out. */
  #follow(other: OtherProcess, onExamined: () => void): Promise<void> {
    const { world, ownsFolder } = this.#parts
    const { sign } = other.entry
    const examine = async (signal: AbortSignal): Promise<boolean> => {
      if (ownsFolder && other.entry.ownsFolder === true) return await this.#endLeases(other)
      const found = typeof sign === 'string' ? await world.presence?.check(sign, signal) : undefined
      other.isNear = found !== undefined
      if (found === undefined) return true
      if ('secret' in found) return await this.#endLeases(other, found.secret)
      onExamined()
      await found.changed
      return false
    }
    return withAnySignal([this.#signal, other.left.signal], async (signal) => {
      for (let round = 0; !signal.aborted; round++) {
        if (await examine(signal).catch((error: unknown) => !this.#mayRetry(error))) break
        onExamined()
        await pause(world, backoffMs(world.random, recheckPauses, round), signal)
      }
      onExamined()
    })
  }

  /**
   * Revokes the leases of a dead process, and deletes its entry. Only marks that were sealed with its secret count.
   * A folder's owner needs no secret, since every writer of a folder may revoke any lease.
   */
  async #endLeases(other: OtherProcess, secret?: string): Promise<true> {
    const { store, world } = this.#parts
    const marks = await this.#marksOf(other)
    const leases = marks.filter(({ lease, seal }) => secret === undefined || seal === sealOf(secret, lease))
    await this.#revoke(leases)
    await store.txn({ then: [deleteKey(other.kv.key)] }, { signal: this.#signal })
    const fields = { program: other.entry.program, leases: leases.length }
    world.logger.log('info', 'a process has died; its leases were ended', fields)
    return true
  }

  /** Reports the next processes in the ring whose own lease is overdue. Each is checked only when it could be. */
  async #checkRenewals(remote: readonly OtherProcess[]): Promise<void> {
    const { store, world } = this.#parts
    for (const other of remote.filter(({ entry }) => !entry.isMissed).slice(0, maxChecked)) {
      if (world.clock.monotonicMs() < other.nextCheckMs) continue
      const { lease } = other.kv
      const found = await store.leases({ signal: this.#signal }, [lease])
      const { ttlMs = tickMs, remainingMs = ttlMs } = found.find((each) => each.lease === lease) ?? {}
      const untilOverdueMs = remainingMs - overdueShare * ttlMs
      other.nextCheckMs = world.clock.monotonicMs() + untilOverdueMs
      if (untilOverdueMs < 0) await this.#markMissed(other)
    }
  }

  /** Marks a process as missed. Only the process whose write succeeds logs it, so a fleet logs it once. */
  async #markMissed(other: OtherProcess): Promise<void> {
    const { store, world } = this.#parts
    const { kv, entry } = other
    const call = { signal: this.#signal }
    const compare = [writtenAt(kv.key, kv.modRevision)]
    const leases = (await this.#marksOf(other)).map(({ lease }) => lease)
    const statuses = leases.length === 0 ? [] : await store.leases(call, leases)
    const then = [putJson(kv.key, { ...entry, isMissed: true }, kv.lease)]
    const { succeeded } = await store.txn({ compare, then }, call)
    const waitMs = statuses
      .filter(({ lease }) => leases.includes(lease))
      .reduce((longest, { ttlMs, remainingMs = ttlMs }) => Math.max(longest, Math.ceil(remainingMs)), 0)
    if (succeeded && waitMs > 0)
      world.logger.log('warn', waitMessage, { program: entry.program, leases: leases.length, waitMs })
  }

  /** Reads a process's marks: the keys that it has put on each of its leases. */
  async #marksOf({ kv }: OtherProcess): Promise<(Partial<LeaseMark> & { readonly lease: LeaseId })[]> {
    const range = prefixRange(marksPrefix(kv.key.slice(processesPrefix.length)))
    const { kvs } = await readWholeRange(this.#parts.store, range, { signal: this.#signal })
    return kvs
      .filter(({ lease }) => lease !== 0 && lease !== kv.lease)
      .map(({ value, lease }) => ({ ...objectFromBytes<LeaseMark>(value), lease }))
  }

  async #revoke(marks: readonly { readonly lease: LeaseId }[]): Promise<void> {
    const revoke = ({ lease }: { readonly lease: LeaseId }) =>
      this.#parts.store.revokeLease(lease, { signal: this.#signal }).catch(ifError('lease-not-found'))
    for (let from = 0; from < marks.length; from += maxRevokes)
      await Promise.all(marks.slice(from, from + maxRevokes).map(revoke))
  }

  /** Logs a failure, and returns whether to go on. None deserves a warning, because the leases still expire. */
  #mayRetry(error: unknown): boolean {
    const fields = { error: errorText(error) }
    if (!this.#signal.aborted)
      this.#parts.world.logger.log('debug', 'could not check whether another process has died', fields)
    return !isPermanent(error)
  }
}
