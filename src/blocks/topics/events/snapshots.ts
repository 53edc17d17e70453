import { bytesFromText, type ByteString } from '../../../core/base/bytes.ts'
import { failureText } from '../../../core/base/failure-text.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { unchangedJson } from '../../../core/contracts/values.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { writtenAt } from '../../../core/block/key-operations.ts'
import { keySegment } from '../../../core/block/names.ts'
import { jsonCodec } from '../../../core/store/codecs.ts'
import type { JoinedLog } from '../sql-log.ts'
import type { TopicAccess } from '../topic-access.ts'

/** Controls the snapshots that speed up loading an event stream. */
export interface SnapshotOptions {
  /** Identifies the reducer. A stream keeps one snapshot per name. */
  readonly name: string
  /** The version of your reducer. Increase it with each change, so that older snapshots are ignored. Default: 1. */
  readonly version?: number
  /** Saves a snapshot when a load has replayed at least this many events. Default: 100. */
  readonly every?: number
}

/** The state of an event stream at a given version. */
export interface Loaded<State> {
  readonly state: State
  /** The version of the last event, or 0 for an empty stream. */
  readonly version: number
}

interface SnapshotRecord<State> extends Loaded<State> {
  readonly fold: number
}

/** Reads and saves the snapshot of one stream and reducer. An instance serves one load. */
export class Snapshot<State> {
  readonly #parts: Pick<TopicAccess, 'store' | 'world'>
  readonly #key: ByteString
  readonly #foldVersion: number
  readonly #every: number
  #found: SnapshotRecord<State> | undefined
  #revision = 0

  constructor(
    parts: Pick<TopicAccess, 'store' | 'world'>,
    prefix: ByteString,
    stream: string,
    options: SnapshotOptions,
  ) {
    assertKnownOptions(options, ['name', 'version', 'every'])
    const { name, version = 1, every = 100 } = options
    this.#parts = parts
    this.#key = `${prefix}snapshots/${keySegment('snapshot.name', name)}/${keySegment('stream', stream)}`
    this.#foldVersion = wholeNumber('snapshot.version', version, 1, 1e6)
    this.#every = wholeNumber('snapshot.every', every, 1, 1e6)
  }

  async read(call: CallOptions, joined?: JoinedLog): Promise<Loaded<State> | undefined> {
    const key = this.#key
    const kv = joined ? await joined.key(key) : (await this.#parts.store.range({ key }, call)).kvs[0]
    this.#revision = kv?.modRevision ?? 0
    this.#found = kv && (jsonCodec.decode(kv.value) as SnapshotRecord<State>)
    return this.#found?.fold === this.#foldVersion ? this.#found : undefined
  }

  /** Never rejects: without a snapshot, loads are only slower. The state is copied before this returns. */
  async saveIfDue(loaded: Loaded<State>, replayedCount: number, call: CallOptions): Promise<void> {
    // During a rolling deploy, an older reducer must not overwrite the snapshot of a newer one.
    if (replayedCount < this.#every || (this.#found?.fold ?? 0) > this.#foldVersion) return
    const { store, world } = this.#parts
    const key = this.#key
    try {
      const value = bytesFromText(unchangedJson('value', { ...loaded, fold: this.#foldVersion }, 'store'))
      await store.txn({ compare: [writtenAt(key, this.#revision)], then: [{ op: 'put', key, value }] }, call)
    } catch (error) {
      const level = isAlthingError(error) && (error.retryable || error.code === 'closed') ? 'debug' : 'warn'
      const message =
        'could not save a snapshot of an event stream; no events are lost, but loading the stream replays more of them'
      world.logger.log(level, message, { key, error: failureText(error) })
    }
  }
}
