import { prefixRange } from '../../core/base/bytes.ts'
import { objectFromBytes } from '../../core/base/json-bytes.ts'
import type { CallOptions, Store } from '../../core/contracts/store.ts'
import { nameOfSegment } from '../../core/block/names.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import { ActorKeys, actorsPrefix, type Family, type FiguresRecord, type KindRecord } from './actor-keys.ts'
import { unknownKind } from './actor-listing.ts'
import type { ActorKindOverview } from './actor-types.ts'
import { viewOf } from './directory.ts'

export async function readOverview(store: Store, call: CallOptions): Promise<ActorKindOverview[]> {
  const kinds: ActorKindOverview[] = []
  const { end } = prefixRange(actorsPrefix)
  // Jumps from name to name, over the receipts and tells of each.
  for (let key = actorsPrefix; ; ) {
    const [first] = (await store.range({ key, end, limit: 1, keysOnly: true }, call)).kvs
    if (first === undefined) return kinds.sort((a, b) => (a.name < b.name ? -1 : 1))
    const [segment = ''] = first.key.slice(actorsPrefix.length).split('/')
    const kind = await readKind(store, nameOfSegment(segment), call)
    if (kind !== undefined) kinds.push(kind)
    key = prefixRange(`${actorsPrefix}${segment}/`).end
  }
}

/** Rejects with `not-found`. */
export async function readKnownKind(
  store: Store,
  name: string,
  call: CallOptions,
): Promise<ActorKindOverview> {
  const kind = await readKind(store, name, call)
  if (kind === undefined) throw unknownKind(name)
  return kind
}

async function readKind(
  store: Store,
  name: string,
  call: CallOptions,
): Promise<ActorKindOverview | undefined> {
  const keys = new ActorKeys(name)
  const count = async (family: Family): Promise<number> =>
    (await store.range({ ...prefixRange(`${keys.root}${family}/`), countOnly: true }, call)).count
  const [kind, live, figures, tells, effects, deadLetters] = await Promise.all([
    store.range({ key: keys.kind }, call),
    readWholeRange(store, prefixRange(keys.live), call),
    readWholeRange(store, prefixRange(keys.figures), call),
    count('mail'),
    count('outbox'),
    count('dead'),
  ])
  const { partitions, prefix } = (kind.kvs[0] && objectFromBytes<KindRecord>(kind.kvs[0].value)) ?? {}
  if (partitions === undefined || prefix === undefined) return undefined
  const view = viewOf(keys, partitions, live.kvs)
  const awake = new Map(
    figures.kvs.map(({ key, value }) => [key, objectFromBytes<FiguresRecord>(value)?.awake]),
  )
  const hosts = view.hosts.map(({ id, program, address, tlsAddress }) => ({
    id,
    program,
    address: tlsAddress ?? address,
    partitions: view.owners.filter((owner) => owner?.host.id === id).length,
    awake: awake.get(keys.figures + id) ?? 0,
  }))
  return {
    name,
    prefix,
    partitions,
    unowned: view.owners.filter((owner) => owner === undefined).length,
    awake: hosts.reduce((sum, host) => sum + host.awake, 0),
    tells,
    effects,
    deadLetters,
    hosts,
  }
}
