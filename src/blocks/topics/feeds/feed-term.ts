import { isUtf8 } from 'node:buffer'
import {
  type ByteString,
  bytesFromByteString,
  byteStringFromText,
  type KeySpan,
  textFromByteString,
} from '../../../core/base/bytes.ts'
import { reportFailure } from '../../../core/contracts/background-failure.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { logLimits } from '../../../core/contracts/log.ts'
import type { KeyValue, WatchBatch, WatchEvent } from '../../../core/contracts/store.ts'
import { pause, untilAborted } from '../../../core/contracts/waiting.ts'
import type { ExclusiveHold } from '../../../core/block/exclusive-hold.ts'
import { staleToken } from '../../../core/block/fencing.ts'
import { deleteKey, putJson, readKeys, recordIn, writtenAt } from '../../../core/block/key-operations.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { inChunks } from '../../../core/messages/in-chunks.ts'
import { throughOutages } from '../outages.ts'
import type { TopicAccess } from '../topic-access.ts'
import type { Topic } from '../topic.ts'
import type { NewTopicMessage } from '../topic-types.ts'
import { readAhead } from './read-ahead.ts'
import { ownPrefix } from './user-prefix.ts'

export interface FeedTermParts {
  readonly access: TopicAccess
  readonly topic: Topic<Uint8Array | undefined>
  readonly range: KeySpan
  readonly fromRevision: number | undefined
  readonly lingerMs: number
  /** The key of the saved position. */
  readonly key: ByteString
  /** Where a deposed publisher lists its "late" keys: those that it may have published after its successor. */
  readonly late: KeySpan
  readonly hold: ExclusiveHold
  /** Ends the term. */
  readonly signal: AbortSignal
  progressed(): void
}

/** Changes are published in order of revision, then key, so that one revision can span several transactions. */
interface Position {
  /** The changes up to this revision are in the topic. Absent: unknown, so topic and range must be compared. */
  readonly revision?: number
  /** Of the last revision, only those up to this key. */
  readonly key?: ByteString
}

export interface SavedPosition extends Position {
  /** The fencing token of the term that may advance the position. */
  readonly token: number
}

interface Change {
  readonly key: ByteString
  readonly revision: number
  /** Absent: the key was deleted. */
  readonly value?: Uint8Array
}

const chunkLimits = { maxCount: 1_000, bytesMax: 2 * 1024 * 1024 }
/** Leaves room for the headers. */
const maxChangeBytes = logLimits.maxBatchBytes - 1_000
const progressMs = 10_000
/** An idle feed saves its position when the store is this far ahead, so a restart does not find it compacted. */
const idleRevisions = 100

/** Publishes a range's changes to a topic for one term: from winning the feed's role (`hold`) until losing it. */
export class FeedTerm {
  readonly #parts: FeedTermParts
  #position: Position = {}
  #repairAtMs = 0

  constructor(parts: FeedTermParts) {
    this.#parts = parts
  }

  async run(): Promise<void> {
    const { access, range, lingerMs, signal, progressed } = this.#parts
    await this.#claim()
    if (this.#position.revision === undefined)
      await this.#reconcile(await readWholeRange(access.store, range, { signal }))
    const { revision = 0, key } = this.#position
    const isNew = (change: Change): boolean => change.revision > revision || change.key > (key ?? '')
    const fromRevision = key === undefined ? revision + 1 : revision
    const watch = access.store.watch({ ...range, fromRevision, progressMs, signal })
    // Changes that arrive during one commit are batched into the next.
    for await (const batches of readAhead(watch, bytesOfBatch, chunkLimits.bytesMax)) {
      const changes: Change[] = []
      let revisionReached = 0
      for (const batch of batches) {
        if (batch.kind === 'events') for (const event of batch.events) changes.push(changeOf(event))
        if (batch.kind === 'resync') {
          await this.#follow(changes.splice(0).filter(isNew), revisionReached)
          await this.#reconcile(batch)
        }
        if (batch.kind !== 'created') revisionReached = batch.revision
      }
      await this.#follow(changes.filter(isNew), revisionReached)
      if (changes.length === 0 || access.world.clock.monotonicMs() >= this.#repairAtMs) await this.#repair()
      progressed()
      if (lingerMs > 0 && changes.length > 0) await pause(access.world, lingerMs, signal)
    }
  }

  /** Publishes `all`, the changes from the current position up to `revision`. */
  async #follow(changesInRange: readonly Change[], revision: number): Promise<void> {
    const changes = changesInRange.filter(isUserKey)
    if (changes.length > 0 || revision >= (this.#position.revision ?? 0) + idleRevisions)
      await this.#publish(changes, revision, (last) => ({ revision: last.revision, key: last.key }))
  }

  /** Writes this term's token into the position, which fences off the transactions of earlier terms. */
  async #claim(): Promise<void> {
    const { access, hold, key, fromRevision, signal } = this.#parts
    const first = fromRevision === undefined ? {} : { revision: fromRevision - 1 }
    for (;;) {
      const [found] = await readKeys(access.store, [key], { signal })
      this.#position = found === undefined ? first : recordIn<SavedPosition>(found)
      const compare = [writtenAt(key, found?.modRevision ?? 0)]
      const then = [putJson(key, this.#saved(this.#position))]
      if ((await hold.txn({ compare, then }, { signal })).succeeded) return
    }
  }

  /** Publishes the difference between the range and the topic. Only the topic knows which keys have been deleted. */
  async #reconcile(content: { readonly revision: number; readonly kvs: readonly KeyValue[] }): Promise<void> {
    const { topic, range, signal } = this.#parts
    const published = new Map<ByteString, number>()
    for await (const message of topic.read({ until: 'end', signal })) {
      const key = byteStringFromText(message.key ?? '')
      if (message.data === undefined) published.delete(key)
      else if (key >= range.key && key < range.end) published.set(key, Number(message.headers['revision']))
    }
    const changes: Change[] = []
    for (const kv of content.kvs) {
      if (published.get(kv.key) !== kv.modRevision) changes.push(changeOf({ type: 'put', kv }))
      published.delete(kv.key)
    }
    for (const key of published.keys()) changes.push({ key, revision: content.revision })
    await this.#publish(changes.filter(isUserKey), content.revision, () => ({}))
    this.#parts.progressed()
  }

  /** Commits the changes in chunks. `positionAfter` gives the position to save after each chunk but the last. */
  async #publish(
    all: readonly Change[],
    revision: number,
    positionAfter: (last: Change) => Position,
  ): Promise<void> {
    const changes: Change[] = []
    for (const change of all.toSorted((a, b) => a.revision - b.revision || (a.key < b.key ? -1 : 1)))
      if (fits(change)) changes.push(change)
      else await this.#assertReplaced(change)
    const chunks = [...inChunks(changes, bytesOf, chunkLimits)]
    const last = chunks.pop() ?? []
    for (const chunk of chunks) await this.#commit(chunk, positionAfter(chunk.at(-1) as Change))
    await this.#commit(last, { revision })
  }

  /** Publishes changes and saves the position: atomically if the log has transactions, or else one after the other. */
  async #commit(changes: readonly Change[], position: Position): Promise<void> {
    const { access, topic, hold, key, signal } = this.#parts
    const messages = changes.map(messageOf)
    const saved = this.#saved(position)
    if ((await access.catalog.log()).capabilities.transactions === 'markers')
      await access.transaction(
        async (tx) => {
          if ((await tx.get<SavedPosition>(key))?.token !== saved.token) throw staleToken(hold.fence)
          for (const { data, ...options } of messages) tx.publish(topic, data, options)
          tx.put(key, saved)
        },
        { signal },
      )
    else {
      if (!hold.isHeld) throw staleToken(hold.fence)
      const publishing = topic.publishMany(messages)
      await untilAborted(publishing, signal)
        .then(() => hold.txn({ then: [putJson(key, saved)] }, { signal }))
        .catch((error: unknown) => {
          void throughOutages(access.world, access.closing, () =>
            this.#recordLateKeys(publishing, changes),
          ).catch((failure: unknown) =>
            reportFailure(access.world, 'could not ask a change feed to repair late messages', failure),
          )
          throw error
        })
    }
    this.#position = position
  }

  /** Records the keys for repair if a successor took over first: these messages may then hide its newer ones. */
  async #recordLateKeys(publishing: Promise<unknown>, changes: readonly Change[]): Promise<void> {
    const { access, hold, key, late } = this.#parts
    await publishing.catch(() => {})
    const [found] = await readKeys(access.store, [key])
    if (found === undefined || recordIn<SavedPosition>(found).token === hold.fence.token) return
    const keys = [...new Set(changes.map((change) => change.key))]
    for (const [i, chunk] of [...inChunks(keys, ({ length }) => length, { bytesMax: 100_000 })].entries())
      await access.store.txn({ then: [putJson(`${late.key}${hold.fence.token}-${i}`, chunk)] })
  }

  /** Republishes the current state of late keys. A key with an unpublished change needs no repair. */
  async #repair(): Promise<void> {
    const { access, late, signal } = this.#parts
    const { revision = 0 } = this.#position
    this.#repairAtMs = access.world.clock.monotonicMs() + progressMs
    if ((await access.catalog.log()).capabilities.transactions === 'markers') return
    for (const lateKeys of (await readWholeRange(access.store, late, { signal })).kvs) {
      for (const key of recordIn<ByteString[]>(lateKeys)) {
        const [kv] = await readKeys(access.store, [key], { signal })
        const change = kv === undefined ? { key, revision } : changeOf({ type: 'put', kv })
        if (change.revision <= revision) await this.#commit([change], this.#position)
      }
      await access.store.txn({ then: [deleteKey(lateKeys.key)] }, { signal })
    }
  }

  /** A change that fits no message stops the feed, until its key is changed or deleted. */
  async #assertReplaced({ key, revision }: Change): Promise<void> {
    const { access, signal } = this.#parts
    const { kvs } = await access.store.range({ key, keysOnly: true }, { signal })
    const name = Buffer.from(key, 'latin1').toString()
    const message = `${name} cannot be published as a message, which needs a key in UTF-8 and at most ${maxChangeBytes} bytes`
    if (kvs[0]?.modRevision === revision)
      throw refusal('too-large', `${message}; change or delete it`, { key: name, limit: maxChangeBytes })
    const warning =
      'a change feed skipped a change that cannot be published as a message; a later change of the key replaces it'
    access.world.logger.log('warn', warning, { revision, error: message })
  }

  #saved(position: Position): SavedPosition {
    return { ...position, token: this.#parts.hold.fence.token }
  }
}

function changeOf(event: WatchEvent): Change {
  if (event.type === 'delete') return { key: event.key, revision: event.modRevision }
  return { key: event.kv.key, revision: event.kv.modRevision, value: event.kv.value }
}

function isUserKey({ key }: Change): boolean {
  return !key.startsWith(ownPrefix)
}

function bytesOf({ key, value }: Change): number {
  return key.length + (value?.length ?? 0)
}

/** A resync holds the whole range, so nothing is read past it. */
function bytesOfBatch(batch: WatchBatch): number {
  if (batch.kind === 'resync') return Infinity
  const events = batch.kind === 'events' ? batch.events : []
  return events.reduce<number>((sum, event) => sum + bytesOf(changeOf(event)), logLimits.recordOverheadBytes)
}

function fits(change: Change): boolean {
  return bytesOf(change) <= maxChangeBytes && isUtf8(bytesFromByteString(change.key))
}

function messageOf({ key, revision, value }: Change): NewTopicMessage<Uint8Array | undefined> {
  return { data: value, key: textFromByteString(key), headers: { revision: String(revision) } }
}
