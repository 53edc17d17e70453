// Notices that a store and a part of its data elsewhere, such as a home or a bucket, no longer share one history.
// See `docs/decisions/0120-pointers-name-their-history.md`, and 0137 for claims.
import type { Rewrite } from '../contracts/block-data.ts'
import { type AlthingError, ifError, refusal } from '../contracts/errors.ts'
import type { KeyValue, Store } from '../contracts/store.ts'
import { pause } from '../contracts/waiting.ts'
import type { World } from '../contracts/world.ts'
import { putJson, recordIn, writtenAt } from './key-operations.ts'

type SideName = 'store' | 'part'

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
  /** The server process of each side. A restart, a failover and a physical copy all change it. */
  readonly runs?: Partial<Record<SideName, string>>
  /** Set by a process that knows only another run. The recorded run's users clear it, to show that they are alive. */
  readonly claimedAtMs?: number
  /** The store's run that left a claim unanswered. It may take the part back. */
  readonly former?: { readonly run: string; readonly generation: number }
}

export interface SideState {
  readonly record: PairRecord | undefined
  /** Empty for an original, and `undefined` if the engine cannot tell. */
  readonly incarnation: string | undefined
  /** See `Store.serverRuns`. */
  readonly runs?: readonly string[] | undefined
  /** False if another process has written since the read. */
  replace(record: PairRecord): Promise<boolean>
}

export type Side = () => Promise<SideState>

export interface PairingOptions {
  readonly world: Pick<World, 'clock' | 'timers' | 'logger'>
  readonly store: Side
  readonly part: Side
  /** Such as "the home 'east'". */
  readonly title: string
  readonly remedy: string
  /** The part's data never changes, so an older copy can only lack some, which its readers notice. */
  readonly isImmutable?: boolean
  /** Nobody polls the part for claims. Another run of the store must wait until the record is abandoned. */
  readonly isUnattended?: boolean
}

interface Reading {
  readonly store: SideState
  readonly part: SideState
  /** The newer generation, with the present incarnations. */
  readonly now: PairRecord
  /** How many generations the store is ahead. */
  readonly lead: number
  /** This store is the `former` run, so the one that took the part was a clone. */
  readonly isBack: boolean
}

/** The sides may differ by one generation, so a failover that loses less than this stops nothing. */
export const generationMs = 60_000
/** How often a part's users look for a claim. */
export const answerMs = 2_000
/** They renew after this many looks, so a new generation is due at every second renewal. */
export const renewalRounds = 16
const claimMs = 3 * answerMs
/** Nobody uses a part whose record is this old. */
const abandonedMs = 5 * generationMs
/** After that, a former run that returns is more likely an old primary than the original. */
const formerGenerations = 60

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
      runs: await store.serverRuns?.(),
      replace: async (record) => (await store.txn({ compare, then: [putJson(key, record)] })).succeeded,
    }
  }
}

export class Pairing {
  readonly #options: PairingOptions

  constructor(options: PairingOptions) {
    this.#options = options
  }

  /** Takes nothing from another store. Rejects with `conflict` if the sides have diverged. */
  async check(): Promise<void> {
    await this.#settle()
  }

  /**
   * Checks, answers a claim, and starts the next generation if it is due, unless `step` is 0. Data without records is
   * adopted here. False while an unattended part may still be in use by another store.
   */
  async renew(step = 1): Promise<boolean> {
    const reading = await this.#settle()
    if (reading === undefined) return false
    const { store, part, now, lead, isBack } = reading
    const { world, title } = this.#options
    if (isBack)
      world.logger.log('error', 'a clone of this store may have changed its data, and is now refused', {
        part: title,
      })
    const isDue = store.record === undefined || Math.abs(now.atMs - store.record.atMs) >= generationMs
    const isMoved = part.record?.store !== now.store || part.record.part !== now.part
    // Either a failover, or a fresh clone runs beside its original. Only one of those two may go on.
    if (lead < 0 || isBack) await this.exclude()
    else if (lead > 0) await part.replace(now)
    else if (isDue || isMoved) await this.#write(reading, step)
    else if ([store, part].some(({ record }) => usersIn(record) !== usersIn(now)))
      await this.#write(reading, 0)
    return true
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
    for (let isDone = false; !isDone; ) {
      const reading = await this.#read()
      isDone = await this.#write({ ...reading, now: { ...reading.now, former: undefined } }, 0)
    }
    await this.exclude()
  }

  /** If one side is on an unknown run, asks through the other side whether the recorded run is still in use. */
  async #settle(): Promise<Reading | undefined> {
    const { world, title, remedy, isUnattended } = this.#options
    for (let hasAsked = false; ; await pause(world, answerMs / 10, undefined, true)) {
      const reading = await this.#read()
      this.#assertPaired(reading)
      const shared = sharedSide(reading)
      const { atMs } = reading.now
      if (shared?.record === undefined || atMs - shared.record.atMs >= abandonedMs) return reading
      if (isUnattended === true) return undefined
      const { claimedAtMs } = shared.record
      if (claimedAtMs === undefined && hasAsked) {
        const problem =
          shared === reading.part ? 'belongs to another copy of this store' : 'is a copy of another one'
        throw diverged(`${title} ${problem}, which is still in use. ${remedy}`)
      }
      if (Math.abs(atMs - (claimedAtMs ?? atMs)) >= claimMs) return reading
      const claim = { ...shared.record, claimedAtMs: atMs }
      const isMade =
        claimedAtMs !== undefined || (await shared.replace(claim).catch(ifError('permission-denied')))
      // A role that only reads cannot ask.
      if (isMade === undefined) return reading
      hasAsked = isMade
    }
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
    const { runs, former } = part.record ?? {}
    const isStranger = isUnknown(runs?.store, store)
    const isFormer = former !== undefined && !isUnknown(former.run, store) && ours >= former.generation - 1
    const lastOwner = former ?? (isStranger ? { run: runs?.store as string, generation: theirs } : undefined)
    const now = {
      generation: Math.max(ours, theirs),
      atMs: Math.floor(this.#options.world.clock.wallMs()),
      // `althing migrate` carries a side's incarnation along in its record.
      store: store.incarnation || (store.record?.store ?? ''),
      part: part.incarnation || (part.record?.part ?? ''),
      runs: { store: store.runs?.at(-1), part: part.runs?.at(-1) },
      // A client that has used both runs proves a failover.
      former: isFormer || theirs - (lastOwner?.generation ?? 0) > formerGenerations ? undefined : lastOwner,
    }
    const isBack = isStranger && isFormer && store.record?.runs?.store !== runs?.store
    return { store, part, now, lead: ours - theirs, isBack }
  }

  #assertPaired(reading: Reading): void {
    const { title, remedy } = this.#options
    const problem = this.#problemIn(reading)
    if (problem !== undefined) throw diverged(`${title} ${problem}. ${remedy}`)
  }

  #problemIn({ store, part, now, lead, isBack }: Reading): string | undefined {
    const { record } = part
    const canTell = record !== undefined && store.incarnation !== undefined && part.incarnation !== undefined
    const isOtherStore = canTell && record.store !== now.store
    const isOtherPart = canTell && record.part !== now.part
    if (isOtherStore && !isOtherPart) return 'belongs to another copy of this store'
    if (lead < 0 && store.record?.isMigrated === true)
      return 'has been used by another copy of this store since the migration'
    if (lead < -1 && !isBack) return 'is newer than this store, which was restored or cloned'
    if (this.#options.isImmutable === true) return undefined
    return lead > 1 || (isOtherPart && !isOtherStore)
      ? 'was restored or copied without this store'
      : undefined
  }
}

function isUnknown(run: string | undefined, { runs }: SideState): boolean {
  return run !== undefined && runs?.includes(run) === false
}

/** The side that this process may share with an original, because only the other one has changed. */
function sharedSide({ store, part, now, isBack }: Reading): SideState | undefined {
  const isNewStore = isUnknown(part.record?.runs?.store, store) && !isBack
  const isNewPart = isUnknown(store.record?.runs?.part, part)
  if (isNewStore === isNewPart || part.record?.part !== now.part) return undefined
  return isNewStore ? part : store
}

function usersIn(record: PairRecord | undefined): string {
  return JSON.stringify([record?.runs, record?.former, record?.claimedAtMs])
}
