// Encodes a sharded store's keys as the blocks of a backup file, and counts them when the file is read.
import { textFromBytes } from '../../../core/base/bytes.ts'
import { isConvergent } from '../../../core/contracts/shards.ts'
import type { KeyValue, RangeReply, Store } from '../../../core/contracts/store.ts'
import type { ShardMap } from '../model/shard-map.ts'
import { shardPackr, batchesOf } from '../model/shard-snapshot.ts'
import type { StoreState } from '../../../core/model/snapshot.ts'
import { decodeRangeReply, encodeRangeReply } from '../../../core/model/wire.ts'
import { shardsPrefix } from './shard-catalog.ts'
import { keysWithPrefix } from '../../../cluster/backup/backup-state.ts'
import { type FileMarks, fileIdentityKey, fileUploadsPrefix } from '../../../core/contracts/file-marks.ts'

/** A sharded store's section of a backup. Its settings and boundaries are saved with group 1, the default store. */
export interface BackupShards {
  readonly store: string
  /** The shards that had no replica left. Only a `serializable` backup continues without them. */
  readonly lacking: readonly number[]
}

export interface SavedShards extends BackupShards {
  /** The greatest revision at which keys were read. */
  readonly revision: number
  /** The number of keys, counting each sibling. */
  readonly keys: number
}

/** What a backup needs to know of a sharded store's map. */
export interface ListedShards {
  readonly store: string
  /** The groups of the shards that serve keys. */
  readonly groups: readonly number[]
  readonly isConvergent: boolean
  readonly keepsSiblings: boolean
}

/** A block ends at this size, which leaves room for one more value of the maximum size. */
const blockBytes = 256 * 1024
const pageKeys = 2_000
const siblingCallsAtOnce = 64

/** Returns the shard maps in a state of group 1. */
export function shardMapsIn({ keys: { current } }: StoreState): ShardMap[] {
  return keysWithPrefix(current, shardsPrefix).map(
    (key) => JSON.parse(textFromBytes((current.get(key) as KeyValue).value)) as ShardMap,
  )
}

export function listShards({ settings, shards }: ShardMap): ListedShards {
  const groups = shards.filter(({ spans }) => spans.length > 0).map(({ id }) => id)
  return {
    store: settings.name,
    groups,
    isConvergent: isConvergent(settings.replication),
    keepsSiblings: settings.conflicts === 'keep-siblings',
  }
}

/** Encodes keys that were read at `revision` as one or more backup blocks. */
export function* keyBlocks(kvs: Iterable<KeyValue>, revision: number): Generator<Uint8Array> {
  for (const batch of batchesOf(kvs, blockBytes))
    yield shardPackr.pack(encodeRangeReply({ revision, kvs: batch, count: batch.length, more: false }))
}

/** Reads a whole store as blocks: an ordered one at a single revision, and a convergent one page by page. */
export async function* storeBlocks(store: Store, listed: ListedShards): AsyncGenerator<Uint8Array> {
  let revision: number | undefined
  for (let key = '\0'; ;) {
    const page = await store.range({ key, end: null, limit: pageKeys, revision })
    if (!listed.isConvergent) revision ??= page.revision
    const kvs = listed.keepsSiblings ? await withSiblings(store, page.kvs) : page.kvs
    yield* keyBlocks(kvs, revision ?? page.revision)
    const last = page.kvs.at(-1)
    if (!page.more || last === undefined) return
    key = `${last.key}\0`
  }
}

/** Repeats each key for each of its values, newest first. */
async function withSiblings(store: Store, kvs: readonly KeyValue[]): Promise<KeyValue[]> {
  const all: KeyValue[] = []
  for (let first = 0; first < kvs.length; first += siblingCallsAtOnce) {
    const reads = kvs.slice(first, first + siblingCallsAtOnce).map(async (kv) => {
      const { values = [] } = (await store.siblings?.(kv.key)) ?? {}
      return values.map((value) => ({ ...kv, value }))
    })
    all.push(...(await Promise.all(reads)).flat())
  }
  return all
}

/** Decodes a block that {@link keyBlocks} has encoded. */
export function keysInBlock(data: Uint8Array): Pick<RangeReply, 'revision' | 'kvs'> {
  return decodeRangeReply(shardPackr.unpack(data))
}

/** Adds up the blocks of one sharded store. */
export class ShardsTally {
  saved: SavedShards
  /** What the store holds of the files block: its identity key, and whether it has the contents of files. */
  files: FileMarks = { hasBytes: false }

  constructor(shards: BackupShards) {
    this.saved = { ...shards, revision: 0, keys: 0 }
  }

  add(data: Uint8Array): void {
    const { revision, kvs } = keysInBlock(data)
    const { saved } = this
    this.files = withMarksOf(kvs, this.files)
    this.saved = { ...saved, revision: Math.max(saved.revision, revision), keys: saved.keys + kvs.length }
  }
}

function withMarksOf(kvs: readonly KeyValue[], { identity, hasBytes }: FileMarks): FileMarks {
  const kv = kvs.find(({ key }) => key === fileIdentityKey)
  return {
    identity: kv === undefined ? identity : textFromBytes(kv.value),
    hasBytes: hasBytes || kvs.some(({ key }) => key.startsWith(fileUploadsPrefix)),
  }
}
