import { byteStringFromText, prefixRange } from '../../core/base/bytes.ts'
import { objectFromBytes } from '../../core/base/json-bytes.ts'
import { readKeys } from '../../core/block/key-operations.ts'
import { keysIn } from '../../core/block/range-pages.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { type CallOptions, limitsOf, type Store } from '../../core/contracts/store.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { textOfKey } from '../../core/store/keys.ts'
import { ActorKeys, type Family, type KindRecord, type PartsRecord } from './actor-keys.ts'
import type { ActorPageOptions } from './actor-types.ts'

/** Where an actor type keeps its data. */
export interface Layout extends KindRecord {
  readonly keys: ActorKeys
  /** Includes the fields of earlier versions. */
  readonly parts: readonly string[]
}

/** `undefined` if the type has never been used. */
export async function findLayout(
  store: Store,
  name: string,
  call?: CallOptions,
): Promise<Layout | undefined> {
  const keys = new ActorKeys(name)
  const [kind, ...lists] = await readKeys(store, [keys.kind, keys.parts, keys.schema], call)
  const { partitions, prefix } = (kind && objectFromBytes<KindRecord>(kind.value)) ?? {}
  if (partitions === undefined || prefix === undefined) return undefined
  const parts = new Set(lists.flatMap((kv) => (kv && objectFromBytes<PartsRecord>(kv.value)?.parts) ?? []))
  return { keys, partitions, prefix, parts: [...parts] }
}

/** Rejects with `not-found`. */
export async function readLayout(store: Store, name: string, call?: CallOptions): Promise<Layout> {
  const layout = await findLayout(store, name, call)
  if (layout === undefined) throw unknownKind(name)
  return layout
}

export function unknownKind(name: string): Error {
  return refusal('not-found', `no process has called or hosted an actor type named '${name}'`, { name })
}

export async function listActors(store: Store, name: string, options: ActorPageOptions): Promise<string[]> {
  const page = await mergedPage(store, name, options, true, (layout) => [
    ...layout.parts.map((part) => byteStringFromText(`${layout.prefix}${part}/`)),
    ...prefixesOf(layout, 'ids'),
    ...prefixesOf(layout, 'timers'),
  ])
  return page.map(([id]) => id)
}

export function prefixesOf({ keys, partitions }: Layout, family: Family): string[] {
  return Array.from({ length: partitions }, (_, partition) => keys.of(family, partition))
}

/** The first distinct names under several key prefixes, with their values. */
export async function mergedPage(
  store: Store,
  name: string,
  options: ActorPageOptions,
  keysOnly: boolean,
  rootsOf: (layout: Layout) => readonly string[],
): Promise<[string, Uint8Array][]> {
  assertKnownOptions(options, ['prefix', 'after', 'limit', 'signal', 'timeoutMs'])
  const { prefix = '', after = '', limit = 100, ...call } = options
  for (const [field, text] of Object.entries({ prefix, after }))
    if (typeof text !== 'string' || text.length > 400)
      throw invalidArgument(field, text, 'text of at most 400 characters')
  wholeNumber('limit', limit, 1, 1_000)
  const layout = await findLayout(store, name, call)
  const spans = (layout === undefined ? [] : rootsOf(layout))
    .map((root) => {
      const { key, end } = prefixRange(root + byteStringFromText(prefix))
      const next = `${root}${byteStringFromText(after)}\0`
      return { root, range: { key: next > key ? next : key, end, limit, keysOnly } }
    })
    .filter(({ range }) => range.key < range.end)
  let page: [string, Uint8Array][] = []
  while (spans.length > 0) {
    const some = spans.splice(0, Math.min(32, limitsOf(store.capabilities).txnOperationsMax))
    const { replies } = await store.txn({ then: some.map(({ range }) => ({ op: 'range', ...range })) }, call)
    const found = new Map(page)
    for (const [index, { root, range }] of some.entries()) {
      const reply = replies[index]
      const isWhole = reply?.op === 'range' && (!reply.more || reply.kvs.length === limit)
      let left = limit
      for await (const { key, value } of isWhole ? reply.kvs : keysIn(store, range, call)) {
        found.set(key.slice(root.length), value)
        if (--left === 0) break
      }
    }
    page = [...found].sort(([a], [b]) => (a < b ? -1 : 1)).slice(0, limit)
  }
  return page.map(([key, value]) => [textOfKey(key), value])
}
