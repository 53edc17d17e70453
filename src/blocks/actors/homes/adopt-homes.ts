import { prefixRange } from '../../../core/base/bytes.ts'
import { counted } from '../../../core/base/counted.ts'
import { deleteKey, putJson, readKeys } from '../../../core/block/key-operations.ts'
import { diverged } from '../../../core/block/pairing.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { Operation, Store } from '../../../core/contracts/store.ts'
import { type Layout, readLayout } from '../actor-listing.ts'
import { assertFit } from './enrolment.ts'
import { homesIn, type HomesRecord, type IdentityRecord, mainHome } from './home-map.ts'
import { assertIdentity, connectHome, type HomeAccess, Locator } from './locator.ts'

// After a restore, makes a type's other stores (its "homes") belong to this main store. With `force`, partitions that
// their home lacks start empty. Nothing changes until all homes have been checked.
export async function adoptHomes(access: HomeAccess, type: string, force: boolean): Promise<void> {
  const layout = await readLayout(access.store, type)
  const { keys, homes } = layout
  if (homes === undefined) throw refusal('not-found', `the actor type '${type}' has no homes`)
  const locator = new Locator(access, keys, homes)
  const plans: { name: string; store: Store; repairs: Operation[] }[] = []
  for (const name of homes.names.filter((home) => home !== mainHome)) {
    const store = await connectHome(access, name)
    const repairs = await identityRepairs(access, layout, name, force)
    const { wrong } = await compareFences(locator, store, name)
    if (wrong.length > 0 && !force)
      throw diverged(
        `the home '${name}' disagrees with the main store about ${counted(wrong.length, 'partition')}, which moved between their backups. Restore both from one backup, or pass --force to give up the data that is not where the main store expects it`,
      )
    for (const partition of wrong) {
      const fence = keys.fence(partition)
      repairs.push(homes.of[partition] === name ? putJson(fence, 0) : deleteKey(fence))
    }
    // Reset the movers' stamp: one from a later epoch would stop every move.
    if (homes.move === undefined) repairs.push(putJson(keys.stamp, 0))
    plans.push({ name, store, repairs })
  }
  const [current] = await readKeys(access.store, [keys.homes])
  if (homesIn(current)?.epoch !== homes.epoch)
    throw refusal('unavailable', `partitions of the actor type '${type}' are moving; try again`)
  for (const { name, store, repairs } of plans) {
    for (const repair of repairs) await store.txn({ then: [repair] })
    await locator.pairing(name, store).adopt()
  }
}

/** Checks that a home has its identity key. With `force`, returns the write that replaces a missing one. */
async function identityRepairs(
  access: HomeAccess,
  layout: Layout,
  name: string,
  force: boolean,
): Promise<Operation[]> {
  const { id } = layout.homes as HomesRecord
  const store = await connectHome(access, name)
  const [identity] = await readKeys(store, [layout.keys.identity])
  if (identity !== undefined || !force) {
    assertIdentity(identity, name, id)
    return []
  }
  await assertFit(access.store, store, layout, name)
  return [putJson(layout.keys.identity, { id, name } satisfies IdentityRecord)]
}

/** Counts the partitions that a home serves (it has their fence keys), and finds where the directory disagrees. */
export async function compareFences(
  { keys, homes }: Locator,
  store: Store,
  name: string,
): Promise<{ readonly served: number; readonly wrong: number[] }> {
  const { of, move } = homes as HomesRecord
  const { kvs } = await readWholeRange(store, prefixRange(`${keys.root}fence/`))
  const fences = new Set(kvs.map(({ key }) => key))
  const wrong = [...of.keys()].filter(
    (each) =>
      move?.partitions.includes(each) !== true && fences.has(keys.fence(each)) !== (of[each] === name),
  )
  return { served: fences.size, wrong }
}
