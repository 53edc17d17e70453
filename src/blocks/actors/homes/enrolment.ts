// Prepares stores to become homes of an actor type, that is, to hold some of its partitions. It checks each store,
// writes its identity, and waits until every host can reach it. Only then may a partition move.
import { byteStringFromText, prefixRange } from '../../../core/base/bytes.ts'
import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import { isAbsent, isAsRead, kvsOf, putJson, readKeys } from '../../../core/block/key-operations.ts'
import { randomId } from '../../../core/block/names.ts'
import { hasKeys, readWholeRange } from '../../../core/block/range-pages.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { type KeyValue, limitsOf, type Store } from '../../../core/contracts/store.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { OwnerRecord } from '../actor-keys.ts'
import type { Layout } from '../actor-listing.ts'
import { tokenOf, viewOf } from '../directory.ts'
import { type HomesRecord, type IdentityRecord, mainHome, type ReachRecord } from './home-map.ts'
import { assertIdentity, connectHome, Locator } from './locator.ts'
import { retryBriefly } from './mover-link.ts'
import type { Mover } from './mover.ts'

/** Hosts retry a home every second or so. An error that lasts this long ends the wait. */
const reachTimeoutMs = 10_000
const batchSize = 64

/** Checks and marks each wanted store, lists it in the directory, and waits until every host can use it. */
export async function enrol(
  mover: Mover,
  wanted: readonly string[],
  onWait: (status: string) => void,
): Promise<HomesRecord> {
  const { keys } = mover
  const layout = await mover.layout()
  const stores = new Map<string, Store>()
  for (const name of wanted)
    if (name !== mainHome) stores.set(name, await retryBriefly(mover, () => checkedHome(mover, layout, name)))
  const before = layout.homes ?? (await startSpreading(mover, layout))
  for (const [name, store] of stores) {
    const then = [
      putJson(keys.identity, { id: before.id, name } satisfies IdentityRecord),
      putJson(keys.stamp, 0),
    ]
    const reply = await retryBriefly(mover, () =>
      store.txn({ compare: [isAbsent(keys.identity)], then, else: [{ op: 'range', key: keys.identity }] }),
    )
    if (!reply.succeeded) assertIdentity(kvsOf(reply)[0], name, before.id)
  }
  const names = [...new Set([...before.of, ...wanted])]
  const used = [...new Set([...(before.used ?? []), ...stores.keys()])]
  const homes = await mover.save(before, { ...before, epoch: before.epoch + 1, names, used })
  const locator = new Locator(mover.parts, keys, homes)
  for (const [name, store] of stores) await retryBriefly(mover, () => locator.pairing(name, store).renew())
  await untilHostsCanReach(mover, homes, [mainHome, ...wanted], onWait)
  return homes.isReady ? homes : await mover.save(homes, { ...homes, isReady: true })
}

/** Opens a store, and checks that it either is this home already or is fit to become it. */
async function checkedHome({ parts, keys }: Mover, layout: Layout, name: string): Promise<Store> {
  const store = await connectHome(parts, name)
  const [identity] = await readKeys(store, [keys.identity])
  if (identity !== undefined || layout.homes?.of.includes(name) === true) {
    assertIdentity(identity, name, layout.homes?.id)
    return store
  }
  if (layout.homes?.used?.includes(name) === true)
    throw unfitHome(name, 'another store has had this name, so choose a new one')
  await assertFit(parts.store, store, layout, name)
  return store
}

function unfitHome(name: string, why: string): Error {
  return refusal('conflict', `the store '${name}' cannot become a home: ${why}`, { home: name })
}

export async function assertFit(main: Store, store: Store, layout: Layout, name: string): Promise<void> {
  const unfit = (why: string) => unfitHome(name, why)
  const [kind] = await readKeys(store, [layout.keys.kind])
  if (store.capabilities.sharded === true) throw unfit('it is sharded; use replication groups as homes')
  if (kind !== undefined) throw unfit(`it is the main store of an actor type named '${layout.keys.name}'`)
  for (const prefix of layout.parts.map((part) => `${layout.prefix}${part}/`))
    if (await hasKeys(store, prefixRange(byteStringFromText(prefix))))
      throw unfit(`it already has keys under '${prefix}'`)
  const has = limitsOf(store.capabilities).valueBytesMax
  const needs = limitsOf(main.capabilities).valueBytesMax
  if (has < needs) throw unfit(`its values are limited to ${has} bytes, and the main store's to ${needs}`)
}

/** Records the main store as the first home of all partitions, with a fence key for each. */
async function startSpreading(mover: Mover, { partitions }: Layout): Promise<HomesRecord> {
  const { keys, parts, world } = mover
  // A move follows its source by revision, and those of different shards are not ordered.
  if (parts.store.capabilities.sharded === true)
    throw refusal(
      'conflict',
      'actors in a sharded store cannot have homes; migrate them to a store without shards first',
    )
  const of = Array.from({ length: partitions }, () => mainHome)
  const puts = [keys.stamp, ...of.map((_, partition) => keys.fence(partition))].map((key) => putJson(key, 0))
  while (puts.length > 0) {
    const then = puts.splice(0, batchSize)
    await retryBriefly(mover, () => parts.store.txn({ compare: [isAbsent(keys.homes)], then }))
  }
  return await mover.save(undefined, { id: randomId(world), epoch: 0, names: [mainHome], of, isReady: false })
}

/** Waits until each host reports `true` for each home. A host that cannot connect reports its error instead. */
async function untilHostsCanReach(
  mover: Mover,
  homes: HomesRecord,
  names: readonly string[],
  onWait: (status: string) => void,
): Promise<void> {
  const { keys, world, signal } = mover
  const endMs = world.clock.monotonicMs() + reachTimeoutMs
  for (let delayMs = 20; ; delayMs = Math.min(500, 2 * delayMs)) {
    const live = await readUnder(mover, keys.live)
    const { hosts } = viewOf(keys, homes.of.length, live)
    const metrics = await readUnder(mover, keys.metrics)
    const reports = new Map(metrics.map(({ key, value }) => [key, objectFromBytes<ReachRecord>(value)]))
    const missing = hosts
      .flatMap((host) =>
        names.map((home) => ({ host, home, state: reports.get(keys.reach(host.id))?.[home] })),
      )
      .filter(({ state }) => state !== true)
    const first = missing.find(({ state }) => typeof state === 'string') ?? missing[0]
    if (first === undefined) {
      if (await makeOwnersPermanent(mover, homes, live)) return
      continue
    }
    const { host, home, state } = first
    if (typeof state === 'string' && world.clock.monotonicMs() > endMs)
      throw refusal('conflict', `the host '${host.program}' cannot use the home '${home}': ${state}`, {
        home,
      })
    onWait(`waiting for the host '${host.program}'`)
    await pause(world, delayMs, signal, true)
  }
}

/** Takes the owner keys off their leases, and keeps their tokens. Returns true if all were permanent already. */
async function makeOwnersPermanent(
  mover: Mover,
  { of }: HomesRecord,
  live: readonly KeyValue[],
): Promise<boolean> {
  const found = new Map(live.map((kv) => [kv.key, kv]))
  const leased = of
    .map((_, partition) => mover.keys.owner(partition))
    .filter((key) => found.get(key)?.lease !== 0)
  const recordOf = (kv: KeyValue | undefined) => ({
    ...(kv && objectFromBytes<OwnerRecord>(kv.value)),
    token: kv && tokenOf(kv),
  })
  for (let at = 0; at < leased.length; at += batchSize) {
    const batch = leased.slice(at, at + batchSize)
    await retryBriefly(mover, () =>
      mover.parts.store.txn({
        compare: batch.map((key) => isAsRead(key, found.get(key))),
        then: batch.map((key) => putJson(key, recordOf(found.get(key)))),
      }),
    )
  }
  return leased.length === 0
}

async function readUnder(mover: Mover, prefix: string): Promise<readonly KeyValue[]> {
  return (await retryBriefly(mover, () => readWholeRange(mover.parts.store, prefixRange(prefix)))).kvs
}
