// Keeps a backup of actors consistent across their stores ("homes"), by pausing moves and relayed tells. A tell is
// deleted at its sender only after its receiver has recorded it. So while no home accepts tells, each one is in the
// sender's snapshot or in the receiver's, whenever those are taken.
import { withClosing } from '../../../core/base/ending-with.ts'
import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import { putJson, writtenAt } from '../../../core/block/key-operations.ts'
import type { Pairing } from '../../../core/block/pairing.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { Store } from '../../../core/contracts/store.ts'
import { pollUntil } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { KeptLease } from '../../../core/leases/kept-lease.ts'
import { LeaseKeeper } from '../../../core/leases/lease-keeper.ts'
import type { Layout } from '../actor-listing.ts'
import { readLayouts } from '../actor-overview.ts'
import { mainHome } from './home-map.ts'
import { type HomeAccess, Locator } from './locator.ts'
import { Mover, type MoverParts } from './mover.ts'

type Work = (homes: readonly string[]) => Promise<void>

/** Tells resume this long after a backup dies, or after its snapshots are restored. */
const pauseTtlMs = 10_000
const moveWait = { everyMs: 250, timeoutMs: 600_000 }

/** Runs `work` while no partition moves and no tell is relayed. Calls go on. Rejects if the pause was broken. */
export async function whilePaused(access: HomeAccess, work: Work): Promise<void> {
  const spread = [...(await readLayouts(access.store))].filter(([, { homes }]) => homes !== undefined)
  const keeper = new LeaseKeeper(access.store, access.world)
  const types = spread.map(([type]) => type)
  await withClosing(keeper, () =>
    withoutMoves({ ...access, keeper }, types, () => withoutTells(access, work)),
  )
}

/** Takes each type's lock of moves. Types are locked in key order, so two backups cannot deadlock. */
async function withoutMoves(
  parts: MoverParts,
  [type, ...rest]: readonly string[],
  work: () => Promise<void>,
): Promise<void> {
  if (type === undefined) return await work()
  const { signal } = sharedAbortController()
  const attempt = () => Mover.run(parts, type, signal, () => withoutMoves(parts, rest, work))
  if (await pollUntil(parts.world, attempt, moveWait)) return
  const message = `a move or another backup has locked the actor type '${type}' for 10 minutes; try again later`
  throw refusal('timeout', message)
}

/** Runs `work` while every home refuses relayed tells, then checks that the pause has held throughout. */
async function withoutTells(access: HomeAccess, work: Work): Promise<void> {
  const layouts = await readLayouts(access.store)
  const isSpread = [...layouts.values()].some(({ homes }) => homes !== undefined)
  const pauses = new Map<string, Pause>()
  const pairings: Pairing[] = []
  try {
    // A type that is not spread can receive tells from one that is.
    for (const { keys, homes } of isSpread ? layouts.values() : [])
      for (const name of new Set(homes?.of ?? [mainHome])) {
        const locator = new Locator(access, keys, homes)
        const store = await locator.open(name)
        if (name !== mainHome) pairings.push(locator.pairing(name, store))
        if (!pauses.has(name)) pauses.set(name, new Pause(store, access.world))
        pauses.get(name)?.keys.push(keys.paused)
      }
    for (const pause of pauses.values()) await pause.begin()
    await work([...pauses.keys()].filter((name) => name !== mainHome))
    for (const [name, pause] of pauses)
      if (!(await pause.hasHeld()))
        throw refusal(
          'unavailable',
          `tells to the home '${name}' resumed before the backup had ended; try again`,
        )
    if (homeMapsJson(layouts, isSpread) !== homeMapsJson(await readLayouts(access.store), isSpread))
      throw refusal('unavailable', 'an actor type was added or moved during the backup; try again')
    // From now on the snapshots can be restored only together, on any engine.
    await Promise.all(pairings.map((pairing) => pairing.exclude()))
  } finally {
    await Promise.all([...pauses.values()].map((pause) => pause.end()))
  }
}

function homeMapsJson(layouts: ReadonlyMap<string, Layout>, withUnspread: boolean): string {
  const maps = [...layouts].map(([type, { homes }]) => ({ type, homes }))
  return JSON.stringify(maps.filter(({ homes }) => withUnspread || homes !== undefined))
}

/** The keys that stop tells from entering one home. */
class Pause {
  readonly keys: string[] = []
  readonly #store: Store
  readonly #keeper: LeaseKeeper
  readonly #revisions = new Map<string, number>()
  #lease: KeptLease | undefined

  constructor(store: Store, world: World) {
    this.#store = store
    this.#keeper = new LeaseKeeper(store, world)
  }

  async begin(): Promise<void> {
    this.#lease = await this.#keeper.keep(pauseTtlMs)
    for (const key of this.keys) {
      const { revision } = await this.#store.txn({ then: [putJson(key, true, this.#lease.id)] })
      this.#revisions.set(key, revision)
    }
  }

  async hasHeld(): Promise<boolean> {
    for (const [key, revision] of this.#revisions)
      if (!(await this.#store.txn({ compare: [writtenAt(key, revision)] })).succeeded) return false
    return true
  }

  async end(): Promise<void> {
    // If the home cannot be reached, the lease expires.
    await this.#lease?.release().catch(() => {})
    await this.#keeper.close()
  }
}
