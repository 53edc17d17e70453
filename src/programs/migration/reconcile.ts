import { equalBytes, type ByteString } from '../../core/base/bytes.ts'
import { keysIn } from '../../core/block/range-pages.ts'
import type { KeyRange, KeyValue, Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { familyOf, lifetimeOf } from '../inventory/owners.ts'
import type { KeySurvey } from './key-survey.ts'
import { patiently } from '../../server/migration/patiently.ts'
import type { Change, TargetWriter } from '../../server/migration/target-writer.ts'
import type { Tally } from '../../server/migration/cut-over.ts'

export interface ReconcileOptions {
  readonly from: Store
  readonly to: Store
  readonly world: Pick<World, 'clock' | 'timers' | 'random'>
  readonly signal?: AbortSignal
  readonly range: KeyRange
  /** Of the old store: what the new one is made equal to. */
  readonly revision: number
  /** Keys before this one are done. */
  readonly cursor?: ByteString
  readonly writer: TargetWriter
  /** What is known of the new store when this pass ends. */
  readonly phase: 'copy' | 'follow'
  /** Sees each key of the old store. */
  readonly survey?: KeySurvey | undefined
  passed?(tally: Tally): void
}

const pageKeys = 500

/**
 * Walks the range in both stores, in the order of the keys, and makes the new one equal: copies into an empty store, mends one that has fallen behind, and finds that nothing
 * differs in one that is whole. Rejects with `compacted` when the old store has forgotten `revision` meanwhile.
 */
export async function reconcile(options: ReconcileOptions): Promise<Tally> {
  const { from, range, revision, writer, phase } = options
  const tally: Tally = { keys: 0, bytes: 0, leased: 0, differences: 0 }
  let cursor = options.cursor ?? range.key
  for (;;) {
    const page = await readFrom(options, from, {
      ...range,
      key: cursor,
      revision,
      limit: pageKeys,
      skipCount: true,
    })
    const last = page.kvs.at(-1)
    const isEnd = !page.more || last === undefined
    const end = isEnd ? (range.end ?? null) : after(last.key)
    const there = await readAll(options, { key: cursor, end })
    const changes = differences(page.kvs, there, tally)
    await writer.write(changes, {
      phase: isEnd ? phase : 'copy',
      revision,
      cursor: isEnd ? '' : (end as ByteString),
    })
    for (const kv of page.kvs) options.survey?.see(kv)
    options.passed?.(tally)
    if (isEnd) return tally
    cursor = end as ByteString
  }
}

/** The smallest key after `key`. */
function after(key: ByteString): ByteString {
  return `${key}\u0000`
}

function differences(here: readonly KeyValue[], there: readonly KeyValue[], tally: Tally): Change[] {
  const old = new Map(there.map((kv) => [kv.key, kv]))
  const changes: Change[] = []
  // These call for no further pass.
  const upkeep: Change[] = []
  for (const kv of here) {
    if (isOwn(kv.key)) continue
    if (kv.lease !== 0) {
      tally.leased++
      continue
    }
    tally.keys++
    tally.bytes += kv.key.length + kv.value.byteLength
    const known = old.get(kv.key)
    old.delete(kv.key)
    if (known === undefined || known.lease !== 0 || !equalBytes(known.value, kv.value))
      changes.push({ op: 'put', key: kv.key, value: kv.value })
    // A revision that a client remembers must never match a later value.
    else if (known.modRevision < kv.modRevision) upkeep.push({ op: 'put', key: kv.key, value: kv.value })
  }
  // Keys of processes that use the new store stay. Keys with a time to live are copied at the very end.
  for (const kv of old.values()) {
    const { key, lease } = kv
    if (lease === 0 && !isOwn(key)) changes.push({ op: 'delete', key })
    else if (lifetimeOf(kv) === 'expiring') upkeep.push({ op: 'delete', key })
  }
  tally.differences += changes.length
  return [...changes, ...upkeep]
}

/** Keys of the migration, and the list of a cluster's blocks: each store keeps its own. */
export function isOwn(key: ByteString): boolean {
  return familyOf(key).lifetime === 'local'
}

type Page = Parameters<Store['range']>[0]

function readFrom({ world, signal }: ReconcileOptions, store: Store, page: Page) {
  return patiently(world, signal, () => store.range(page, { signal }))
}

async function readAll(options: ReconcileOptions, range: KeyRange): Promise<KeyValue[]> {
  const target = { range: (page: Page) => readFrom(options, options.to, page) }
  const kvs: KeyValue[] = []
  for await (const kv of keysIn(target, { ...range, limit: pageKeys })) kvs.push(kv)
  return kvs
}
