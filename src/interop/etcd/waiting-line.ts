import { type ByteString, prefixRange } from '../../core/base/bytes.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { Compare, KeyValue, LeaseId, Store, Watch } from '../../core/contracts/store.ts'
import { abortedError } from '../../core/contracts/waiting.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'

/** A key in a line. */
export interface Place {
  readonly key: ByteString
  readonly createRevision: number
  /** Of the write by which this caller took the place, or took it over. */
  readonly modRevision: number
}

export interface LineView {
  readonly revision: number
  /** In the order of their keys. */
  readonly kvs: readonly KeyValue[]
}

/**
 * The waiters for a lock or the candidates of an election, as etcd's recipes keep them: keys under `NAME/`, of which the one with the lowest create revision
 * holds. All state is in the store, so clients that run the recipe themselves stand in the same line.
 */
export class WaitingLine {
  readonly prefix: ByteString
  readonly #store: Store

  constructor(store: Store, name: ByteString) {
    this.#store = store
    this.prefix = `${name}/`
  }

  /** A key that is there keeps its place. It is written all the same, which stops an earlier call for it from removing it: see {@link leave}. */
  async enter(key: ByteString, value: Uint8Array, lease: LeaseId): Promise<Place> {
    const { revision, replies } = await this.#store.txn({
      then: [{ op: 'put', key, value, lease, previous: true }],
    })
    const before = replies[0]?.op === 'put' ? replies[0].previous : undefined
    return { key, createRevision: before?.createRevision ?? revision, modRevision: revision }
  }

  /** Resolves with a revision at which the place was the first. Rejects with `lease-not-found` as soon as its key is gone. */
  async awaitTurn(place: Place, signal: AbortSignal): Promise<number> {
    for (;;) {
      const { revision, kvs } = await this.read({ keysOnly: true, signal })
      if (
        !kvs.some(({ key, createRevision }) => key === place.key && createRevision === place.createRevision)
      )
        throw refusal(
          'lease-not-found',
          "the waiter's lease expired, or its key was deleted, before it acquired the lock or leadership",
        )
      const ahead = justAhead(kvs, place)
      if (ahead === undefined) return revision
      await this.#awaitDelete([ahead.key, place.key], revision + 1, signal)
    }
  }

  /**
   * For a caller that has given up. It must not take the lock from another call with the same lease. A later call has written the key again.
   * An earlier one may have been told that it holds, unless somebody is still ahead.
   */
  async leave(place: Place): Promise<void> {
    const { key, createRevision, modRevision } = place
    const isUntouched: Compare = { target: 'modRevision', key, op: '=', value: modRevision }
    const remove = async (...compare: Compare[]): Promise<boolean> =>
      (await this.#store.txn({ compare, then: [{ op: 'delete', key }] })).succeeded
    if (createRevision === modRevision) return void (await remove(isUntouched))
    for (;;) {
      const { kvs } = await this.read({ keysOnly: true })
      const ahead = justAhead(kvs, place)
      if (ahead === undefined || !kvs.some((kv) => kv.key === key && kv.modRevision === modRevision)) return
      const isAhead: Compare = {
        target: 'createRevision',
        key: ahead.key,
        op: '=',
        value: ahead.createRevision,
      }
      if (await remove(isUntouched, isAhead)) return
    }
  }

  /** The whole line at one revision. */
  async read({ keysOnly, signal }: { keysOnly: boolean; signal?: AbortSignal }): Promise<LineView> {
    const range = { ...prefixRange(this.prefix), keysOnly }
    return await readWholeRange(this.#store, range, { signal })
  }

  /** The first of the line now, and again whenever it is another or has a new value. Silent while the line is empty. */
  async *firsts(signal: AbortSignal): AsyncGenerator<{ revision: number; kv: KeyValue }> {
    const start = await this.read({ keysOnly: false, signal })
    let line = byKey(start.kvs)
    let first = firstOf(start.kvs)
    if (first !== undefined) yield { revision: start.revision, kv: first }
    const watch = this.#store.watch({ ...prefixRange(this.prefix), fromRevision: start.revision + 1, signal })
    for await (const { revision, change } of revisionsOf(watch)) {
      if ('kvs' in change) line = byKey(change.kvs)
      else for (const [key, kv] of change) void (kv === undefined ? line.delete(key) : line.set(key, kv))
      // Nobody can get ahead of a key that stays.
      const kept = first === undefined ? undefined : line.get(first.key)
      const now =
        kept !== undefined && kept.createRevision === first?.createRevision ? kept : firstOf(line.values())
      if (now !== undefined && (now.key !== first?.key || now.modRevision !== first.modRevision))
        yield { revision, kv: now }
      first = now
    }
  }

  async #awaitDelete(keys: readonly ByteString[], fromRevision: number, signal: AbortSignal): Promise<void> {
    const watches = keys.map((key) => this.#store.watch({ key, fromRevision, signal }))
    try {
      await Promise.race(watches.map(untilDelete))
    } finally {
      for (const watch of watches) watch.close()
    }
    if (signal.aborted) throw abortedError(signal)
  }
}

export function firstOf(kvs: Iterable<KeyValue>): KeyValue | undefined {
  let first: KeyValue | undefined
  for (const kv of kvs) if (first === undefined || kv.createRevision < first.createRevision) first = kv
  return first
}

/** Each waiter follows only this one, so a release wakes one waiter and not all. */
function justAhead(kvs: readonly KeyValue[], place: Place): KeyValue | undefined {
  let ahead: KeyValue | undefined
  for (const kv of kvs)
    if (kv.createRevision < place.createRevision && kv.createRevision > (ahead?.createRevision ?? 0))
      ahead = kv
  return ahead
}

function byKey(kvs: readonly KeyValue[]): Map<ByteString, KeyValue> {
  return new Map(kvs.map((kv) => [kv.key, kv]))
}

/** Also ends when events were missed, one of which may have been the delete. */
async function untilDelete(watch: Watch): Promise<void> {
  for await (const batch of watch) {
    if (batch.kind === 'resync') return
    if (batch.kind === 'events' && batch.events.some(({ type }) => type === 'delete')) return
  }
}

/** The keys that one revision wrote (`undefined`: deleted), or all keys after events were missed. */
type LineChange = Map<ByteString, KeyValue | undefined> | { readonly kvs: readonly KeyValue[] }

async function* revisionsOf(watch: Watch): AsyncGenerator<{ revision: number; change: LineChange }> {
  for await (const batch of watch) {
    if (batch.kind === 'resync') yield { revision: batch.revision, change: { kvs: batch.kvs } }
    if (batch.kind !== 'events') continue
    const changes = new Map<number, Map<ByteString, KeyValue | undefined>>()
    for (const event of batch.events) {
      const { key, modRevision } = event.type === 'put' ? event.kv : event
      const change = changes.get(modRevision) ?? new Map()
      changes.set(modRevision, change.set(key, event.type === 'put' ? event.kv : undefined))
    }
    for (const [revision, change] of changes) yield { revision, change }
  }
}
