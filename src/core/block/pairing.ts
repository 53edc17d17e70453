// Notices that a store and a part of its data elsewhere, such as a home or a bucket, no longer share one history.
// See `docs/decisions/0120-pointers-name-their-history.md`.
import type { Rewrite } from '../contracts/block-data.ts'
import { type AlthingError, refusal } from '../contracts/errors.ts'
import type { KeyValue, Store } from '../contracts/store.ts'
import type { World } from '../contracts/world.ts'
import { putJson, recordIn, writtenAt } from './key-operations.ts'

/** Both sides store one. */
export interface PairRecord {
  /** Rises in the store first, and then in the part. */
  readonly generation: number
  readonly atMs: number
  /** The incarnations of the two sides. */
  readonly store: string
  readonly part: string
  /** Set by a migration, until the new store starts a generation of its own. */
  readonly isMigrated?: boolean
}

export interface SideState {
  readonly record: PairRecord | undefined
  /** Empty for an original, and `undefined` if the engine cannot tell. */
  readonly incarnation: string | undefined
  /** False if another process has written since the read. */
  replace(record: PairRecord): Promise<boolean>
}

export type Side = () => Promise<SideState>

export interface PairingOptions {
  readonly world: Pick<World, 'clock'>
  readonly store: Side
  readonly part: Side
  /** Such as "the home 'east'". */
  readonly title: string
  readonly remedy: string
  /** The part's data never changes, so an older copy can only lack some, which its readers notice. */
  readonly isImmutable?: boolean
}

interface Reading {
  readonly store: SideState
  readonly part: SideState
  /** The newer generation, with the present incarnations. */
  readonly now: PairRecord
  /** How many generations the store is ahead. */
  readonly lead: number
}

/** The sides may differ by one generation, so a failover that loses less than this stops nothing. */
export const generationMs = 60_000

/** The error of every block that stops after a restore. The message names the remedy. */
export function diverged(message: string, details: object = {}): AlthingError {
  return refusal('conflict', message, { ...details, reason: 'diverged' })
}

/** A migrated store that lags has not failed over: its original is still in use, and must keep the part. */
export async function markMigrated(kv: KeyValue): Promise<Rewrite> {
  return { key: kv.key, record: { ...recordIn<PairRecord>(kv), isMigrated: true } satisfies PairRecord }
}

export function sideInStore(store: Store, key: string): Side {
  return async () => {
    const [kv] = (await store.range({ key })).kvs
    const compare = [writtenAt(key, kv?.modRevision ?? 0)]
    return {
      record: kv && recordIn<PairRecord>(kv),
      incarnation: await store.incarnation?.().then(({ copy = '' }) => copy),
      replace: async (record) => (await store.txn({ compare, then: [putJson(key, record)] })).succeeded,
    }
  }
}

export class Pairing {
  readonly #options: PairingOptions

  constructor(options: PairingOptions) {
    this.#options = options
  }

  /** Writes nothing. Rejects with `conflict` if the sides have diverged. */
  async check(): Promise<void> {
    this.#assertPaired(await this.#read())
  }

  /** Checks, and starts the next generation if it is due. Data without records is adopted here. */
  async renew(): Promise<void> {
    const reading = await this.#read()
    const { store, part, now, lead } = reading
    this.#assertPaired(reading)
    // Either a failover, or a fresh clone runs beside its original. Only one of those two may go on.
    if (lead < 0) return await this.exclude()
    const isDue = store.record === undefined || Math.abs(now.atMs - store.record.atMs) >= generationMs
    const isMoved = part.record?.store !== now.store || part.record.part !== now.part
    if (lead > 0) await part.replace(now)
    else if (isDue || isMoved) await this.#write(reading, 1)
  }

  /** Checks, and then makes every existing copy of either side too old for the other. */
  async exclude(): Promise<void> {
    for (let steps = 0; steps < 2; ) {
      const reading = await this.#read()
      this.#assertPaired(reading)
      const step = reading.lead === 0 ? 1 : 0
      if (await this.#write(reading, step)) steps += step
    }
  }

  /** Pairs the sides as they are. Any other store that used the part is refused from then on. */
  async adopt(): Promise<void> {
    for (let isDone = false; !isDone; ) isDone = await this.#write(await this.#read(), 0)
    await this.exclude()
  }

  async #write({ store, part, now }: Reading, step: number): Promise<boolean> {
    const record = { ...now, generation: now.generation + step }
    return (await store.replace(record)) && (await part.replace(record))
  }

  async #read(): Promise<Reading> {
    const [store, part] = [await this.#options.store(), await this.#options.part()]
    const [ours, theirs] = [store.record?.generation ?? 0, part.record?.generation ?? 0]
    // Another process may have renewed between the two reads.
    if (theirs > ours && ((await this.#options.store()).record?.generation ?? 0) !== ours)
      return await this.#read()
    const now = {
      generation: Math.max(ours, theirs),
      atMs: Math.floor(this.#options.world.clock.wallMs()),
      // `althing migrate` carries a side's incarnation along in its record.
      store: store.incarnation || (store.record?.store ?? ''),
      part: part.incarnation || (part.record?.part ?? ''),
    }
    return { store, part, now, lead: ours - theirs }
  }

  #assertPaired(reading: Reading): void {
    const { title, remedy } = this.#options
    const problem = this.#problemIn(reading)
    if (problem !== undefined) throw diverged(`${title} ${problem}. ${remedy}`)
  }

  #problemIn({ store, part, now, lead }: Reading): string | undefined {
    const { record } = part
    const canTell = record !== undefined && store.incarnation !== undefined && part.incarnation !== undefined
    const isOtherStore = canTell && record.store !== now.store
    const isOtherPart = canTell && record.part !== now.part
    if (isOtherStore && !isOtherPart) return 'belongs to another copy of this store'
    if (lead < 0 && store.record?.isMigrated === true)
      return 'has been used by another copy of this store since the migration'
    if (lead < -1) return 'is newer than this store, which was restored or cloned'
    if (this.#options.isImmutable === true) return undefined
    return lead > 1 || (isOtherPart && !isOtherStore)
      ? 'was restored or copied without this store'
      : undefined
  }
}
