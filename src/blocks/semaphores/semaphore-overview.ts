import { isAlthingError, refusal } from '../../core/contracts/errors.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { refuseFence } from '../../core/contracts/known-options.ts'
import type { KeyValue, Store } from '../../core/contracts/store.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { World } from '../../core/contracts/world.ts'
import { deleteKey, putJson, writtenAt } from '../../core/block/key-operations.ts'
import { auditKeptMs, recordsIn, requiredText } from '../locks/forced-release.ts'
import { type QueueKind, QueueOverview } from '../locks/queue-overview.ts'
import { encodeLockEntry } from '../locks/lock-entry.ts'
import { fenceCompare } from '../../core/block/fencing.ts'
import { randomId } from '../../core/block/names.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import {
  limitAuditKey,
  limitKey,
  permitEntry,
  semaphoreAuditRange,
  semaphoreRange,
  semaphoresPrefix,
} from './semaphore-entry.ts'
import { semaphoreState } from './semaphore-wait-queue.ts'
import type { LimitChange, PermitParty, SemaphoreExplanation } from './semaphore-types.ts'

export const maxLimit = 1_000_000

export interface SetLimitOptions {
  /** The operator's name, for the audit record. */
  readonly by: string
  /** The reason, for the audit record. */
  readonly reason: string
}

const semaphores: QueueKind<PermitParty, SemaphoreExplanation> = {
  noun: 'semaphore',
  prefix: semaphoresPrefix,
  releasesPrefix: (name) => `${semaphoreAuditRange(name).key}release/`,
  split: (kvs) => {
    const { parties } = semaphoreState(kvs)
    return {
      holders: parties.filter(({ holds }) => holds).map(({ kv }) => kv),
      waiters: parties.filter(({ holds }) => !holds).map(({ kv }) => kv),
    }
  },
  party: (party, kv) => ({ ...party, permits: permitEntry(kv).permits }),
  explain: ({ name, revision, holders, waiters }, kvs) => {
    const { limit, override } = semaphoreState(kvs)
    const taken = holders.reduce((sum, { permits }) => sum + permits, 0)
    return { name, revision, limit, limitSetBy: override?.by, taken, holders, waiters }
  },
}

/** The operator's view of the semaphores of a store: it explains them, sets limits, and releases permits by force. */
export class SemaphoreOverview extends QueueOverview<PermitParty, SemaphoreExplanation> {
  constructor(store: Store, world: World) {
    super(store, world, semaphores)
  }

  async limitChanges(name: string): Promise<readonly LimitChange[]> {
    const range = prefixRange(`${semaphoreAuditRange(name).key}limit/`)
    const records = await recordsIn<LimitChange>(this.store, range)
    return [...records].sort((a, b) => a.atMs - b.atMs)
  }

  async setLimit(name: string, limit: number | null, options: SetLimitOptions): Promise<LimitChange> {
    refuseFence(options)
    const by = requiredText('by', options.by)
    const reason = requiredText('reason', options.reason)
    if (limit !== null) wholeNumber('limit', limit, 1, maxLimit)
    const { kvs, revision: readAt } = await readWholeRange(this.store, semaphoreRange(name))
    const { override } = semaphoreState(kvs)
    const record: LimitChange = {
      name,
      ...(limit === null ? {} : { limit }),
      formerLimit: override?.limit,
      by,
      reason,
      atMs: this.world.clock.wallMs(),
    }
    const revision = await this.#writeLimit(record, override?.modRevision ?? 0, readAt)
    await this.#markHolders(name, revision - 1)
    this.world.logger.log('warn', 'the limit of a semaphore was changed', {
      semaphore: name,
      limit,
      by,
      reason,
    })
    return record
  }

  async #writeLimit(record: LimitChange, modRevision: number, readAt: number): Promise<number> {
    const { name, limit, by, atMs } = record
    const key = limitKey(name)
    // The key orders changes that were made in the same millisecond.
    const id = `${String(readAt).padStart(16, '0')}-${randomId(this.world)}`
    const audit = await this.store.grantLease({ ttlMs: auditKeptMs })
    const { succeeded, revision } = await this.store.txn({
      compare: [writtenAt(key, modRevision)],
      then: [
        limit === undefined ? deleteKey(key) : putJson(key, { limit, by, atMs }),
        putJson(limitAuditKey(name, id), record, audit.lease),
      ],
    })
    if (succeeded) return revision
    await this.store.revokeLease(audit.lease)
    throw refusal('conflict', `the limit of semaphore "${name}" was changed concurrently; try again`, {
      name,
    })
  }

  /** Writes `heldSinceMs` for holders that never waited. That mark lets them keep their permits under a lower limit. */
  async #markHolders(name: string, revision: number): Promise<void> {
    const { kvs } = await readWholeRange(this.store, { ...semaphoreRange(name), revision })
    const unmarked = semaphoreState(kvs).parties.filter(
      ({ holds, entry }) => holds && entry.heldSinceMs === undefined,
    )
    for (const { kv } of unmarked) if (await this.#heldFromTheStart(name, kv)) await this.#mark(kv)
  }

  /** Whether the party held at its arrival. One that had to wait marks itself when it takes its turn. */
  async #heldFromTheStart(name: string, { createRevision }: KeyValue): Promise<boolean> {
    try {
      const range = { ...semaphoreRange(name), revision: createRevision }
      const { parties } = semaphoreState((await readWholeRange(this.store, range)).kvs)
      return parties.some(({ kv, holds }) => holds && kv.createRevision === createRevision)
    } catch (error) {
      // The party is so old that it would have taken its turn long ago.
      if (isAlthingError(error, 'compacted')) return true
      throw error
    }
  }

  async #mark(kv: KeyValue): Promise<void> {
    const { key, createRevision, modRevision } = kv
    const entry = permitEntry(kv)
    const value = encodeLockEntry({ ...entry, heldSinceMs: entry.queuedAtMs })
    await this.store.txn({
      compare: [fenceCompare({ key, token: createRevision }), writtenAt(key, modRevision)],
      then: [{ op: 'put', key, value, lease: 'keep' }],
    })
  }
}
