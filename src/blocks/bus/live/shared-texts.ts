// Stores texts that repeat each other's beginning, as a conversation does from turn to turn, and writes only what is new.
//
// Each text is an ended live stream, whose chunks are its slices. Its head has the text's end, and names pages that
// other heads name too. A text that continues the latest one adds pages; any other needs a new id for them.
//
//     shared/series/SERIES        the latest text with one owner and one beginning. Each change of a series compares it
//     shared/uses/SERIES/USE      one text: its head, and how many of the chunks it needs
//     shared/due/NAME/TIME/SERIES when the sweep next asks whether the texts are still needed
//
// None of these keys has a lease, since a text must last as long as its run, through any outage.
import { createHash } from 'node:crypto'
import { prefixRange } from '../../../core/base/bytes.ts'
import { inRounds } from '../../../core/base/in-rounds.ts'
import { sortable } from '../../../core/block/expiry.ts'
import { deleteKey, isAsRead, isPresent, putJson } from '../../../core/block/key-operations.ts'
import { readKeys, recordIn } from '../../../core/block/key-operations.ts'
import { keySegment, randomId } from '../../../core/block/names.ts'
import { keysIn, readWholeRange } from '../../../core/block/range-pages.ts'
import type { StoreParts } from '../../../core/block/store-parts.ts'
import type { CallOptions, Compare, KeyValue, Operation, Store } from '../../../core/contracts/store.ts'
import { liveHeadsPrefix, sharedTextsPrefix } from '../bus-keys.ts'
import { pageWrites } from './live-pages.ts'
import { belongsTo, type Head, pageKey, putHead } from './live-records.ts'

/** The texts that a run can have. Each is the stream `OUTPUT/PLACE/0`, and is erased with the run's output. */
export const textPlaces = ['request', 'conversation'] as const
export type TextPlace = (typeof textPlaces)[number]

export const textKeyOf = (outputKey: string, place: TextPlace): string => `${outputKey}%2F${place}%2F0`

/** Whom a text belongs to. Only the texts of one `owner` share pages. */
export interface TextUser {
  readonly owner: string
  readonly group: string
  readonly run: string
}

export interface NewText extends TextUser {
  readonly place: TextPlace
  /** A list as JSON. */
  readonly text: string
  /** The length of the part that the next text is likely to repeat. */
  readonly stableChars: number
  /** False if the caller can store the text itself, which is cheaper unless a later one repeats it. */
  readonly isRequired: boolean
  /** True if the commit for this text has failed before. */
  readonly isRetry: boolean
}

/** A commit that the caller must make. Without `use`, it only notes the text, which the caller then stores itself. */
export interface TextCommit {
  readonly compare: readonly Compare[]
  readonly then: readonly Operation[]
  readonly use?: string
}

interface Pages {
  readonly id: string
  readonly chunks: number
}

interface Series {
  /** The latest text's beginning: its length and digest, and its pages if it has any. */
  readonly latest?: { readonly chars: number; readonly digest: string; readonly pages?: Pages } | undefined
}

interface Use extends Pages, Omit<TextUser, 'owner'> {
  readonly head: string
  readonly atMs: number
}

/** A shorter text costs less than the keys that would share it. The first this many characters name a series. */
export const minSharedChars = 16 * 1024
/** A slice always fits a page, and four fit a head. */
const sliceChars = 20 * 1024
const maxHeadChars = 4 * sliceChars
const usesPerCommit = 50

const seriesKey = (series: string): string => `${sharedTextsPrefix}series/${series}`
const usesPrefix = `${sharedTextsPrefix}uses/`
const seriesOf = (useKey: string): string => useKey.slice(usesPrefix.length, useKey.lastIndexOf('/'))
const hashOf = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 32)

function slicesOf(text: string): string[] {
  const count = Math.ceil(text.length / sliceChars)
  return Array.from({ length: count }, (_, at) => text.slice(at * sliceChars, (at + 1) * sliceChars))
}

/** The texts of the runs of one workflow, whose output streams are named `NAME/RUN`. */
export class SharedTexts {
  readonly #parts: StoreParts
  readonly #name: string
  readonly #duePrefix: string
  readonly #keepMs: number

  /** The sweep first asks about a text after `keepMs`. */
  constructor(parts: StoreParts, name: string, keepMs: number) {
    this.#parts = parts
    this.#name = name
    this.#duePrefix = `${sharedTextsPrefix}due/${keySegment('name', name)}/`
    this.#keepMs = keepMs
  }

  headKey(run: string, place: TextPlace): string {
    return textKeyOf(liveHeadsPrefix + keySegment('name', `${this.#name}/${run}`), place)
  }

  /** Resolves with `undefined` for a short text, which the caller stores itself. The commit replaces an earlier head. */
  async prepare(given: NewText): Promise<TextCommit | undefined> {
    const { store, world } = this.#parts
    const { text, isRequired } = given
    // A longer end than a head can take goes to the pages too, except for the list's closing bracket.
    const stableChars = text.length - given.stableChars > maxHeadChars ? text.length - 1 : given.stableChars
    if (stableChars < minSharedChars && !isRequired) return undefined
    const series = this.#ownerPrefix(given.owner) + hashOf(text.slice(0, minSharedChars))
    const key = seriesKey(series)
    const [stored] = await readKeys(store, [key])
    const { latest } = stored ? recordIn<Series>(stored) : {}
    const isContinued = latest !== undefined && hashOf(text.slice(0, latest.chars)) === latest.digest
    const chars = Math.max(stableChars, isContinued ? latest.chars : 0)
    const digest = chars === latest?.chars && isContinued ? latest.digest : hashOf(text.slice(0, chars))
    const atMs = world.clock.wallMs()
    const due = stored ? [] : [putJson(this.#dueKey(atMs + this.#keepMs, series), 0)]
    const compare = [isAsRead(key, stored)]
    if (!isContinued && !isRequired)
      return { compare, then: [putJson(key, { latest: { chars, digest } }), ...due] }

    const base = isContinued ? await this.#usable(latest.pages, given.isRetry) : undefined
    const { id, chunks: start } = base ?? { id: randomId(world), chunks: 0 }
    const added = slicesOf(text.slice(base && latest ? latest.chars : 0, chars))
    const pages = { id, chunks: start + added.length }
    const use = `${usesPrefix}${series}/${randomId(world)}`
    const head = this.headKey(given.run, given.place)
    const record: Use = { ...pages, head, group: given.group, run: given.run, atMs }
    const texts = added.map((slice) => JSON.stringify(slice))
    const writes = [...pageWrites(id, start, texts, 0)]
    const claim = [putJson(use, record), ...due]
    const ended: Head = { id, attempt: 1, token: 0, state: 'ended', start: pages.chunks, chunks: [], use }
    const last = [
      putJson(key, { latest: { chars, digest, pages } }),
      putHead(head, { ...ended, chunks: slicesOf(text.slice(chars)) }, 0),
    ]
    const hasBase = start === 0 ? [] : [isPresent(pageKey(id, start))]
    if (writes.length <= 1)
      return { compare: [...compare, ...hasBase], then: [...claim, ...writes, ...last], use }

    // Many pages need several transactions. The use comes first, so that the sweep finds them after a crash. Until the
    // last, the series has no latest text, so nobody else adds to these pages.
    const { succeeded, revision } = await store.txn({ compare, then: [putJson(key, {}), ...claim] })
    const isClaimed = [isAsRead(key, { modRevision: revision }), ...hasBase]
    let isStored = succeeded
    for (const write of writes)
      isStored &&= (await store.txn({ compare: isClaimed, then: [write] })).succeeded
    return isStored
      ? { compare: isClaimed, then: last, use }
      : await this.prepare({ ...given, isRetry: true })
  }

  /** Erases the texts of an owner, or those of one group. */
  async erase(owner: string, group: string | undefined): Promise<void> {
    const { store } = this.#parts
    const uses = await Array.fromAsync(keysIn(store, prefixRange(usesPrefix + this.#ownerPrefix(owner))))
    for (const series of new Set(uses.map(({ key }) => seriesOf(key))))
      await release(store, series, (use) => use.group === (group ?? use.group))
  }

  /** Deletes the texts that are older than `keepMs`, unless they are needed. Processes may sweep concurrently. */
  async sweep(
    isNeeded: (user: Omit<TextUser, 'owner'>) => Promise<boolean>,
    nowMs: number,
    signal: AbortSignal,
  ): Promise<void> {
    const { store } = this.#parts
    const keepMs = this.#keepMs
    const range = { key: this.#duePrefix, end: this.#duePrefix + sortable(nowMs) }
    for await (const entry of keysIn(store, range, { signal })) {
      const series = entry.key.slice(this.#dueKey(0, '').length)
      const isOver = async (use: Use) => use.atMs + keepMs < nowMs && !(await isNeeded(use))
      const { stored, kept } = await release(store, series, isOver, { signal })
      const firstMs = kept.reduce((first, { atMs }) => Math.min(first, atMs), nowMs)
      const next =
        kept.length === 0
          ? deleteKey(seriesKey(series))
          : putJson(this.#dueKey(Math.max(firstMs + keepMs, nowMs + keepMs / 8), series), 0)
      const compare = [isAsRead(seriesKey(series), stored), isPresent(entry.key)]
      await store.txn({ compare, then: [deleteKey(entry.key), next] }, { signal })
    }
  }

  /** An older release deletes all pages of a stream that it erases, so a refused commit may have found them gone. */
  async #usable(pages: Pages | undefined, mustCheck: boolean): Promise<Pages | undefined> {
    if (pages === undefined || !mustCheck) return pages
    const compare = [isPresent(pageKey(pages.id, pages.chunks))]
    return (await this.#parts.store.txn({ compare })).succeeded ? pages : undefined
  }

  #ownerPrefix(owner: string): string {
    return `${hashOf(JSON.stringify([this.#name, owner]))}/`
  }

  #dueKey(dueMs: number, series: string): string {
    return `${this.#duePrefix}${sortable(dueMs)}/${series}`
  }
}

/** Erases the text with this head. Pages that other texts need stay. */
export async function eraseText(store: Store, key: string, use: string, options: CallOptions): Promise<void> {
  await release(store, seriesOf(use), ({ head }) => head === key, options)
}

/** Deletes the chosen texts of a series, and the pages that no other needs. Resolves with what is left. */
async function release(
  store: Store,
  series: string,
  isChosen: (use: Use) => boolean | Promise<boolean>,
  options: CallOptions = {},
): Promise<{ readonly stored: Pick<KeyValue, 'modRevision'> | undefined; readonly kept: readonly Use[] }> {
  const key = seriesKey(series)
  for (;;) {
    const [stored] = await readKeys(store, [key], options)
    const { kvs } = await readWholeRange(store, prefixRange(`${usesPrefix}${series}/`), options)
    const uses = kvs.map((kv) => ({ ...recordIn<Use>(kv), key: kv.key }))
    const chosen = new Set<(typeof uses)[number]>()
    for (const use of uses) if (chosen.size < usesPerCommit && (await isChosen(use))) chosen.add(use)
    const kept = uses.filter((use) => !chosen.has(use))
    if (chosen.size === 0) return { stored, kept }
    const compare = [isAsRead(key, stored)]
    // A later run with the same id may have a head of its own by now.
    await inRounds([...chosen], ({ head, id }) =>
      store.txn({ compare: [...compare, ...belongsTo(head, id)], then: [deleteKey(head)] }, options),
    )
    const neededOf = (id: string): number =>
      kept.reduce((most, use) => (use.id === id ? Math.max(most, use.chunks) : most), 0)
    const { latest } = stored ? recordIn<Series>(stored) : {}
    const isWhole = latest?.pages === undefined || neededOf(latest.pages.id) >= latest.pages.chunks
    const pages = [...new Set([...chosen].map(({ id }) => id))].map(
      (id): Operation => ({
        op: 'delete',
        key: pageKey(id, neededOf(id) + 1),
        end: pageKey(id, Number.MAX_SAFE_INTEGER),
      }),
    )
    const then = [putJson(key, isWhole ? { latest } : {}), ...[...chosen].map((use) => deleteKey(use.key))]
    await store.txn({ compare, then: [...then, ...pages] }, options)
  }
}
