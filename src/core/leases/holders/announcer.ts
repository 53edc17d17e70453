import { detached } from '../../base/async-context.ts'
import { backoffMs } from '../../base/backoff.ts'
import { putJson } from '../../block/key-operations.ts'
import { isPermanent } from '../../contracts/background-failure.ts'
import { ifError, isAlthingError } from '../../contracts/errors.ts'
import type { LeaseId } from '../../contracts/store.ts'
import { despiteOutage } from '../../contracts/store-health.ts'
import { pause } from '../../contracts/waiting.ts'
import type { OwnPresence } from '../../contracts/world.ts'
import type { KeptLease } from '../kept-lease.ts'
import {
  type HolderParts,
  type LeaseMark,
  marksPrefix,
  type ProcessEntry,
  processesPrefix,
  sealOf,
} from './holder-records.ts'

export type Keep = (ttlMs: number, options: { readonly signal: AbortSignal }) => Promise<KeptLease>

/** A mark is written after this delay, so a lease that ends sooner costs no write. */
const delayMs = 25
const retryPauses = { minMs: 250, maxMs: 2_000 }
/** The entry's lease is as long as the process's longest lease, within these bounds. */
const entryTtlMs = { min: 15_000, max: 3_600_000 }
const maxWrites = 64
const closeMs = 1_000

/** Stores an entry for this process, and a key (a "mark") on each of its leases, so others can end them if it dies. */
export class Announcer {
  readonly #parts: HolderParts
  readonly #id: string
  readonly #keep: Keep
  readonly #signal: AbortSignal
  /** The leases that still need a mark, each with the caller that waits for it, if any. */
  readonly #unmarked = new Map<LeaseId, PromiseWithResolvers<void> | undefined>()
  #presence: Promise<OwnPresence | undefined> | undefined
  /** The lease of the process's own entry. */
  #lease: KeptLease | undefined
  #ttlMs = entryTtlMs.min
  #isEntryStale = true
  #isWriting = false
  #isFailing = false
  #hurry = new AbortController()

  constructor(parts: HolderParts, id: string, keep: Keep, signal: AbortSignal) {
    this.#parts = parts
    this.#id = id
    this.#keep = keep
    this.#signal = signal
  }

  /** Marks a lease in the background. */
  add({ id, ttlMs }: KeptLease, marked?: PromiseWithResolvers<void>): void {
    this.#unmarked.set(id, marked)
    this.#ttlMs = Math.min(entryTtlMs.max, Math.max(this.#ttlMs, ttlMs))
    this.#startWriting()
  }

  /** Marks a lease without the delay. Resolves when the entry and the mark are stored, or a write has failed. */
  addNow(lease: KeptLease): Promise<void> | undefined {
    const marked = this.#isFailing ? undefined : Promise.withResolvers<void>()
    this.add(lease, marked)
    this.#hurry.abort()
    return marked?.promise
  }

  forget(lease: LeaseId): void {
    this.#unmarked.get(lease)?.resolve()
    this.#unmarked.delete(lease)
  }

  /** Writes the entry again, which shows the others that this process can reach the store. */
  refresh(): void {
    this.#isEntryStale = true
    this.#startWriting()
  }

  /** Removes the entry. Call it after the signal has fired. */
  async close(): Promise<void> {
    this.#hurry.abort()
    const released = this.#lease?.release({ timeoutMs: closeMs })
    await Promise.allSettled([released, this.#presence?.then((presence) => presence?.close())])
  }

  get #hasPendingWrites(): boolean {
    return !this.#signal.aborted && (this.#unmarked.size > 0 || (this.#isEntryStale && !!this.#lease))
  }

  #startWriting(): void {
    if (this.#isWriting || !this.#hasPendingWrites) return
    this.#isWriting = true
    void detached(() => this.#writeAll())
  }

  /** Writes until nothing is pending. `#hurry` cuts the first pause short. */
  async #writeAll(): Promise<void> {
    const { world } = this.#parts
    this.#hurry = new AbortController()
    await pause(world, delayMs, this.#hurry.signal)
    for (let failures = 0; this.#hasPendingWrites;) {
      try {
        await this.#write()
        this.#isFailing = false
      } catch (error) {
        this.#isFailing = true
        for (const marked of this.#unmarked.values()) marked?.resolve()
        // `#isWriting` stays set for good, so a role without the permission is refused only once.
        if (isPermanent(error) || isAlthingError(error, 'closed')) return
        await pause(world, backoffMs(world.random, retryPauses, failures++), this.#signal)
      }
    }
    this.#isWriting = false
  }

  async #write(): Promise<void> {
    const { store, world, ownsFolder, sharesFolder } = this.#parts
    if (!ownsFolder || sharesFolder) this.#presence ??= world.presence?.announce().catch(() => undefined)
    const presence = await this.#presence
    const leases = [...this.#unmarked.keys()].slice(0, maxWrites)
    const mark = async (lease: LeaseId): Promise<void> => {
      const value: LeaseMark = { seal: sealOf(presence?.secret ?? '', lease) }
      const put = putJson(marksPrefix(this.#id) + lease, value, lease)
      await store.txn({ then: [put] }, { signal: this.#signal }).catch(ifError('lease-not-found'))
    }
    const ends = await Promise.allSettled([this.#writeEntry(presence?.sign), ...leases.map(mark)])
    for (const end of ends) if (end.status === 'rejected') throw end.reason
    for (const lease of leases) this.forget(lease)
  }

  /** Writes the entry if it is stale. It moves to a new lease if its own is lost, or shorter than a marked one. */
  async #writeEntry(sign: string | undefined): Promise<void> {
    const { store, program, ownsFolder } = this.#parts
    // Other processes may reach the store again before this one knows that it is up.
    const call = { ...despiteOutage, signal: this.#signal }
    const former = this.#lease
    const keepsLease = former?.isValid === true && former.ttlMs >= this.#ttlMs
    if (keepsLease && !this.#isEntryStale) return
    const lease = keepsLease ? former : await this.#keep(this.#ttlMs, call)
    this.#isEntryStale = false
    const entry: ProcessEntry = { program, sign, ownsFolder }
    try {
      await store.txn({ then: [putJson(processesPrefix + this.#id, entry, lease.id)] }, call)
    } catch (error) {
      this.#isEntryStale = true
      if (!keepsLease) await lease.release({ timeoutMs: closeMs }).catch(() => {})
      throw error
    }
    if (keepsLease) return
    this.#lease = lease
    lease.onLost(() => this.refresh())
    await former?.release(call).catch(() => {})
  }
}
