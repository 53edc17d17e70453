import { InOrder } from '../../core/base/in-order.ts'
import { jsonBytes, objectFromBytes } from '../../core/base/json-bytes.ts'
import { ifError } from '../../core/contracts/errors.ts'
import { replaceFile } from '../../core/contracts/replace-file.ts'
import type { LeaseGrant, LeaseId, Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'

/** The limit for one start. Later starts handle the rest. */
const maxLeases = 1_000

/** Every start of a folder begins a new Raft term. */
export interface RunTerms {
  readonly previous: number
  readonly current: number
}

/**
 * Expires the leases that earlier runs left in a `file:` store. Each start restarts all TTLs, so short runs would
 * never end them. A file therefore keeps each lease's first deadline. A run that did not update that file may have
 * renewed them, so a second file has the Raft term of the last run that did. Only the next run trusts it.
 */
export class InheritedLeases {
  readonly #world: World
  readonly #path: string
  /** The deadlines, in Unix milliseconds. */
  readonly #deadlines = new Map<LeaseId, number>()
  readonly #saves = new InOrder()

  constructor(world: World, directory: string) {
    this.#world = world
    this.#path = `${directory}/inherited-leases`
  }

  async endAbandoned(store: Store, leases: readonly LeaseGrant[], terms: RunTerms): Promise<void> {
    const termPath = `${this.#path}-term`
    const isCurrent = (await this.#read<{ term: number }>(termPath)).term === terms.previous
    const known = isCurrent ? await this.#read<Record<LeaseId, number>>(this.#path) : {}
    const nowMs = this.#world.clock.wallMs()
    for (const { lease, ttlMs } of leases.slice(0, maxLeases))
      this.#deadlines.set(lease, known[lease] ?? nowMs + ttlMs)
    const expired = [...this.#deadlines].filter(([, deadlineMs]) => deadlineMs < nowMs)
    await Promise.all(expired.map(([lease]) => store.revokeLease(lease).catch(ifError('lease-not-found'))))
    await this.#save()
    await replaceFile(this.#world.disk, termPath, jsonBytes({ term: terms.current }))
  }

  /** Holds a renewal's reply back until the file no longer has the earlier deadline. */
  async renewing<Reply>(leases: readonly LeaseId[], renewal: Promise<Reply>): Promise<Reply> {
    const reply = await renewal
    const inherited = leases.filter((lease) => this.#deadlines.has(lease))
    for (const lease of inherited) this.#deadlines.set(lease, Infinity)
    if (inherited.length > 0) await this.#save()
    for (const lease of inherited) this.#deadlines.delete(lease)
    return reply
  }

  async #read<Content extends object>(path: string): Promise<Partial<Content>> {
    const bytes = await this.#world.disk.read(path).catch(ifError('not-found'))
    return (bytes && objectFromBytes<Content>(bytes)) ?? {}
  }

  #save(): Promise<void> {
    const bytes = jsonBytes(Object.fromEntries([...this.#deadlines].filter(([, ms]) => ms < Infinity)))
    return this.#saves.run(() => replaceFile(this.#world.disk, this.#path, bytes))
  }
}
