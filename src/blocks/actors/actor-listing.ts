// Lists actor types and actors straight from the store, without a host. A type's data may be spread over several
// stores, its "homes".
import { byteStringFromText, type KeySpan, prefixRange } from '../../core/base/bytes.ts'
import { objectFromBytes } from '../../core/base/json-bytes.ts'
import { readKeys } from '../../core/block/key-operations.ts'
import { keysIn } from '../../core/block/range-pages.ts'
import { callOptions } from '../../core/contracts/known-options.ts'
import { ifError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { didYouMean } from '../../core/contracts/no-such-name.ts'
import { type CallOptions, limitsOf, type Store } from '../../core/contracts/store.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { storedNames } from '../../core/messages/stored-names.ts'
import { textOfKey } from '../../core/store/keys.ts'
import {
  type ActorKeys,
  actorKeys,
  actorsPrefix,
  type Family,
  type KindRecord,
  partitionOf,
  type PartsRecord,
} from './actor-keys.ts'
import type { ActorPageOptions } from './actor-types.ts'
import { homeOf, homesIn, type HomesRecord, mainHome } from './homes/home-map.ts'
import { type HomeAccess, Locator } from './homes/locator.ts'

const maxRangesPerRead = 32

/** Where an actor type keeps its data. `parts` are the state's fields, including those of earlier versions. */
export interface Layout extends KindRecord {
  readonly keys: ActorKeys
  readonly parts: readonly string[]
  readonly homes: HomesRecord | undefined
}

/** Returns `undefined` if the type has never been used. */
export async function findLayout(
  store: Store,
  name: string,
  call?: CallOptions,
): Promise<Layout | undefined> {
  const keys = actorKeys(name)
  const wanted = [keys.kind, keys.homes, keys.parts, keys.schema]
  const [kind, homes, ...partLists] = await readKeys(store, wanted, call)
  const { partitions, prefix } = (kind && objectFromBytes<KindRecord>(kind.value)) ?? {}
  if (partitions === undefined || prefix === undefined) return undefined
  const parts = new Set(
    partLists.flatMap((kv) => (kv && objectFromBytes<PartsRecord>(kv.value)?.parts) ?? []),
  )
  return { keys, partitions, prefix, parts: [...parts], homes: homesIn(homes) }
}

/** Like `findLayout`, but rejects with `not-found`. */
export async function readLayout(store: Store, name: string, call?: CallOptions): Promise<Layout> {
  const layout = await findLayout(store, name, call)
  if (layout !== undefined) return layout
  // The names are only for a suggestion, and a role for one type may not be allowed to list them.
  const names = await storedNames(store, actorsPrefix, call ?? {}).catch(ifError('permission-denied', []))
  const message = `no process has called or hosted an actor type named '${name}'${didYouMean(name, names)}`
  throw refusal('not-found', message, { name })
}

/** Runs `read` on a type's homes, and repeats it if a partition has moved meanwhile. Rejects with `not-found`. */
export async function withLayout<T>(
  access: HomeAccess,
  name: string,
  call: CallOptions | undefined,
  read: (layout: Layout, locator: Locator) => Promise<T>,
  known?: Layout,
): Promise<T> {
  for (let layout = known ?? (await readLayout(access.store, name, call)); ;) {
    const before = layout.homes
    const locator = new Locator(access, layout.keys)
    locator.follow(before)
    const result = await read(layout, locator)
    layout = await readLayout(access.store, name, call)
    if (layout.homes?.epoch === before?.epoch && String(layout.homes?.of) === String(before?.of))
      return result
  }
}

/** Returns a page of the ids that have a state field, a collection or a timer. */
export async function listActors(
  access: HomeAccess,
  name: string,
  options: ActorPageOptions,
): Promise<string[]> {
  const page = await mergedPage(access, name, options, true, (layout, home) => [
    ...layout.parts.map((part) => byteStringFromText(`${layout.prefix}${part}/`)),
    ...prefixesOf(layout, 'ids', home),
    ...prefixesOf(layout, 'timers', home),
  ])
  return page.map(([id]) => id)
}

/** Searches all types. The results are sorted by id, so exact matches come first. */
export async function findActors(
  access: HomeAccess,
  page: { readonly prefix: string; readonly limit: number },
  { signal, timeoutMs }: CallOptions,
) {
  const found: { name: string; id: string }[] = []
  for (const name of await storedNames(access.store, actorsPrefix, { signal, timeoutMs }))
    for (const id of await listActors(access, name, { ...page, signal, timeoutMs })) found.push({ name, id })
  return found.sort((a, b) => (a.id < b.id ? -1 : 1)).slice(0, page.limit)
}

export function prefixesOf({ keys, partitions, homes }: Layout, family: Family, home: string): string[] {
  return Array.from({ length: partitions }, (_, partition) => keys.of(family, partition)).filter(
    (_, partition) => homeOf(homes, partition) === home,
  )
}

type Page = [name: string, value: Uint8Array][]

const pageOptionNames = ['prefix', 'after', 'limit', 'signal', 'timeoutMs']

export function checkedPage({ prefix = '', after = '', limit = 100 }: ActorPageOptions) {
  for (const [field, text] of Object.entries({ prefix, after }))
    if (typeof text !== 'string' || text.length > 400)
      throw invalidArgument(field, text, 'text of at most 400 characters')
  return { prefix, after, limit: wholeNumber('limit', limit, 1, 1_000) }
}

/** The keys under `root` that have this prefix and sort after `after`. The span's start may be past its end. */
export function spanAfter(root: string, prefix: string, after: string): KeySpan {
  const { key, end } = prefixRange(root + byteStringFromText(prefix))
  const next = `${root}${byteStringFromText(after)}\0`
  return { key: next > key ? next : key, end }
}

/** Merges the first names under several key prefixes in each home into a page. A name begins with an actor's id. */
export async function mergedPage(
  access: HomeAccess,
  name: string,
  options: ActorPageOptions,
  keysOnly: boolean,
  rootsOf: (layout: Layout, home: string) => readonly string[],
): Promise<Page> {
  const { signal, timeoutMs } = callOptions(options, pageOptionNames)
  const call = { signal, timeoutMs }
  const { prefix, after, limit } = checkedPage(options)
  const known = await findLayout(access.store, name, call)
  if (known === undefined) return []
  const read = (layout: Layout, locator: Locator) =>
    Promise.all(
      [...new Set(layout.homes?.of ?? [mainHome])].map(async (home) => {
        const isHere = (key: string): boolean =>
          homeOf(layout.homes, partitionOf(textOfKey(key).split('\t')[0] as string, layout.partitions)) ===
          home
        const request = { prefix, after, limit, keysOnly, isHere }
        return await pageIn(await locator.open(home), rootsOf(layout, home), request, call)
      }),
    )
  const pages = await withLayout(access, name, call, read, known)
  return firstOf(pages.flat(), limit).map(([key, value]) => [textOfKey(key), value])
}

interface PageRequest extends Required<Pick<ActorPageOptions, 'prefix' | 'after' | 'limit'>> {
  readonly keysOnly: boolean
  /** False for a key of a partition that this home does not serve, such as a copy made by a move. */
  readonly isHere: (name: string) => boolean
}

/** The first `limit` actors under all `roots` together. A root whose first reply falls short is read further. */
async function pageIn(
  store: Store,
  roots: readonly string[],
  { prefix, after, limit, keysOnly, isHere }: PageRequest,
  call: CallOptions,
): Promise<Page> {
  const spans = roots
    .map((root) => ({ root, range: { ...spanAfter(root, prefix, after), limit, skipCount: true, keysOnly } }))
    .filter(({ range }) => range.key < range.end)
  let page: Page = []
  while (spans.length > 0) {
    const batch = spans.splice(0, Math.min(maxRangesPerRead, limitsOf(store.capabilities).txnOperationsMax))
    const { replies } = await store.txn({ then: batch.map(({ range }) => ({ op: 'range', ...range })) }, call)
    const found = new Map(page)
    for (const [index, { root, range }] of batch.entries()) {
      const reply = replies[index]
      const isComplete =
        reply?.op === 'range' &&
        (!reply.more || reply.kvs.filter(({ key }) => isHere(key.slice(root.length))).length === limit)
      let left = limit
      for await (const { key, value } of isComplete ? reply.kvs : keysIn(store, range, call)) {
        if (!isHere(key.slice(root.length))) continue
        found.set(key.slice(root.length), value)
        if (--left === 0) break
      }
    }
    page = firstOf([...found], limit)
  }
  return page
}

function firstOf(page: Page, limit: number): Page {
  return page.sort(([a], [b]) => (a < b ? -1 : 1)).slice(0, limit)
}
