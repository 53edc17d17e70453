import { assert } from '../../../base/assert.ts'
import { AlthingError, asAlthingError, refusal } from '../../../contracts/errors.ts'
import type { Store } from '../../../contracts/store.ts'
import { malformed } from '../protocol.ts'
import type { CalledNode } from '../operating/operator-links.ts'
import { BlocksTally, type SavedBlocks } from './backup-blocks.ts'
import type { BackupGroup, BackupManifest, BackupPartition, BackupSection } from './backup-format.ts'
import { type ListedShards, type SavedShards, ShardsTally, storeBlocks } from './backup-shards.ts'
import type { ListedPartition } from './backup-topics.ts'
import { BackupWriter } from './backup-writer.ts'
import { answerFields } from './answer-fields.ts'

export interface TakeBackupOptions {
  /** What to back up, and from which node each group is read; one or more. */
  readonly groups: readonly { readonly group: number | string; readonly node: CalledNode }[]
  /** Milliseconds since 1970, to be stated in the backup. */
  readonly takenAtMs: number
  /** Leave out users, roles and tokens, and the history of the store. */
  readonly withoutAccess?: boolean
  /** Read the node's own copy without asking the leader: for a cluster that has lost its quorum. May lack the last acknowledged writes. */
  readonly serializable?: boolean
  /** Save the settings and offsets of topics, but not their messages. */
  readonly withoutMessages?: boolean
  /** Leave out all blobs, and with them the bytes of files. */
  readonly withoutBlobs?: boolean
  /** From which node the group of a partition or shard is read; `undefined`: none has a copy. Default: the node of the first group. */
  nodeOf?(group: number): Promise<CalledNode | undefined>
  /** A client of a sharded store, which the backup closes. Needed where the cluster has such stores. */
  openSharded?(name: string): Promise<Store>
  /** How many bytes to add to a backup of this size, for a reader that expects certain sizes. */
  readonly padding?: (bytes: number) => number
  /** Told after each piece. */
  onProgress?(bytes: number): void
}

export interface TakenBackup {
  readonly manifest: BackupManifest
  readonly groups: readonly BackupGroup[]
  readonly bytes: number
  readonly partitions?: readonly BackupPartition[]
  /** Partitions of which no copy was left. Only a `serializable` backup goes on without them. */
  readonly missing?: readonly ListedPartition[]
  readonly shards?: readonly SavedShards[]
  readonly blocks?: SavedBlocks
}

/** The backup of the cluster's own group stays open on its node until its blocks have been read. */
interface OpenBlocks {
  readonly node: CalledNode
  readonly id: number
  readonly blocks: number
}

/** A node closes a backup that it does not hear of for a minute. */
const touchEveryParts = 8

/**
 * Reads a backup from the nodes, piece by piece as it is asked for, while they serve. Each group is as it was at one revision of its own, at or after
 * the moment of the call; two groups are not of one moment. Rejects with what the nodes answer; what was handed out is then no whole backup.
 *
 * Sharded stores and topics come with the cluster's own group, which lists them. Topics are read after all stores, so they have every message that an offset or a transaction in a store speaks of.
 * Blobs come last, and are those of the revision of the cluster's own group.
 */
export async function* takeBackup(
  options: TakeBackupOptions,
): AsyncGenerator<Uint8Array[], TakenBackup, undefined> {
  const open: OpenBlocks[] = []
  const parts = takeParts(options, open)
  try {
    for (let count = 1; ; count++) {
      const next = await parts.next()
      if (next.done === true) return next.value
      yield next.value
      if (count % touchEveryParts === 0)
        for (const { node, id } of open) await node.operate('backup.touch', { id })
    }
  } finally {
    await parts.return(undefined as never)
    for (const { node, id } of open) await end(node, id)
  }
}

async function* takeParts(
  options: TakeBackupOptions,
  open: OpenBlocks[],
): AsyncGenerator<Uint8Array[], TakenBackup, undefined> {
  const writer = new BackupWriter()
  const groups: BackupGroup[] = []
  const listed: ListedPartition[] = []
  const sharded: ListedShards[] = []
  let manifest: BackupManifest | undefined
  for (const { group, node } of options.groups) {
    const begun = await begin(node, group, options)
    const staysOpen = begun.blocks > 0 && options.withoutBlobs !== true
    if (staysOpen) open.push({ node, id: begun.id, blocks: begun.blocks })
    try {
      if (manifest === undefined) {
        manifest = {
          ...begun.origin,
          ...manifestOf(options),
          ...(begun.blocks > 0 && !staysOpen && { withoutBlobs: true }),
        }
        yield writer.begin(manifest, staysOpen ? 'shards' : formatOf(begun))
      }
      if (manifest.clusterId !== begun.origin.clusterId)
        throw new AlthingError('incompatible-peer', 'the groups are not of one cluster')
      groups.push(begun.group)
      listed.push(...begun.partitions)
      sharded.push(...begun.shards)
      yield* section(writer, begun.group, chunksOf(node, begun.id), options)
    } finally {
      if (!staysOpen) await end(node, begun.id)
    }
  }
  if (manifest === undefined) throw new AlthingError('invalid-argument', 'there is no group to back up')
  const shards: SavedShards[] = []
  for (const each of sharded) shards.push(yield* takeShards(writer, each, options))
  const topics = listed.length === 0 ? {} : yield* takePartitions(writer, listed, options)
  const blocks = open[0] && { blocks: yield* takeBlocks(writer, open[0], options) }
  yield writer.end(options.padding)
  return { manifest, groups, ...topics, ...blocks, ...(shards.length > 0 && { shards }), bytes: writer.bytes }
}

function formatOf({ shards, partitions }: Begun) {
  return shards.length > 0 ? 'shards' : partitions.length > 0 ? 'topics' : 'stores'
}

async function* takeBlocks(
  writer: BackupWriter,
  { node, id, blocks }: OpenBlocks,
  options: TakeBackupOptions,
): AsyncGenerator<Uint8Array[], SavedBlocks, undefined> {
  const tally = new BlocksTally({ blocks })
  await node.operate('backup.blocks', { id })
  async function* chunks(): ReturnType<typeof chunksOf> {
    for await (const [data] of chunksOf(node, id)) {
      tally.add(data)
      yield [data, 'data']
    }
  }
  yield* section(writer, { blocks }, chunks(), options)
  return tally.saved
}

/** Through a client of the store; a `serializable` backup reads one copy of each shard instead, since a client may be refused without a quorum. */
async function* takeShards(
  writer: BackupWriter,
  listed: ListedShards,
  options: TakeBackupOptions,
): AsyncGenerator<Uint8Array[], SavedShards, undefined> {
  const { nodeOf = async () => options.groups[0]?.node, serializable = false } = options
  const { store } = listed
  const groups = serializable ? listed.groups : []
  const copies = new Map<number, CalledNode>()
  for (const group of groups) {
    const node = await nodeOf(group)
    if (node !== undefined) copies.set(group, node)
  }
  const head = { store, lacking: groups.filter((group) => !copies.has(group)) }
  const tally = new ShardsTally(head)
  async function* chunks(): ReturnType<typeof chunksOf> {
    for await (const data of serializable ? copyBlocks(copies) : clientBlocks(listed, options)) {
      tally.add(data)
      yield [data, 'data']
    }
  }
  try {
    yield* section(writer, head, chunks(), options)
  } catch (error) {
    const cause = asAlthingError(error)
    const advice =
      cause.code === 'compacted'
        ? 'It has changed too much meanwhile, or a shard was split or merged: try again'
        : 'Try again. If copies are lost for good, --serializable saves what is left'
    throw new AlthingError(cause.code, `sharded store ${store} cannot be read: ${cause.message}. ${advice}`, {
      cause,
    })
  }
  return tally.saved
}

async function* clientBlocks(
  listed: ListedShards,
  { openSharded }: TakeBackupOptions,
): AsyncGenerator<Uint8Array> {
  assert(openSharded !== undefined, 'a backup of sharded stores needs a way to open them')
  const store = await openSharded(listed.store)
  try {
    yield* storeBlocks(store, listed)
  } finally {
    await store.close()
  }
}

async function* copyBlocks(copies: ReadonlyMap<number, CalledNode>): AsyncGenerator<Uint8Array> {
  for (const [group, node] of copies) {
    const id = wholeIn(answerFields(await node.operate('backup.shard', { group })))('id')
    try {
      for await (const [data] of chunksOf(node, id)) yield data
    } finally {
      await end(node, id)
    }
  }
}

async function* takePartitions(
  writer: BackupWriter,
  listed: readonly ListedPartition[],
  options: TakeBackupOptions,
): AsyncGenerator<Uint8Array[], Pick<TakenBackup, 'partitions' | 'missing'>, undefined> {
  const {
    nodeOf = async () => options.groups[0]?.node,
    withoutMessages = false,
    serializable = false,
  } = options
  const partitions: BackupPartition[] = []
  const missing: ListedPartition[] = []
  for (const each of listed) {
    const node = await nodeOf(each.group)
    if (node === undefined) {
      if (!serializable) throw unreadable(each, refusal('unavailable', 'no member that answers has a copy'))
      missing.push(each)
      continue
    }
    const answer = await node
      .operate('backup.partition', { group: each.group, withoutMessages, serializable })
      .catch((error: unknown) => Promise.reject(unreadable(each, asAlthingError(error))))
    const whole = wholeIn(answerFields(answer))
    try {
      const partition = { ...each, start: whole('start'), end: whole('end') }
      partitions.push(partition)
      yield* section(writer, partition, chunksOf(node, whole('id')), options)
    } finally {
      await end(node, whole('id'))
    }
  }
  return { partitions, missing }
}

async function* section(
  writer: BackupWriter,
  head: BackupSection,
  chunks: ReturnType<typeof chunksOf>,
  { onProgress }: TakeBackupOptions,
): AsyncGenerator<Uint8Array[], void, undefined> {
  yield writer.beginGroup(head)
  for await (const [data, kind] of chunks) {
    yield writer.data(data, kind)
    onProgress?.(writer.bytes)
  }
  yield writer.endGroup()
}

/** A node that cannot be told closes it by itself after a while. */
async function end(node: CalledNode, id: number): Promise<void> {
  await node.operate('backup.end', { id }).catch(() => {})
}

function unreadable({ topic, partition }: ListedPartition, cause: AlthingError): AlthingError {
  const advice = 'Try again. If its copies are lost for good, --serializable saves what is left'
  const problem = `partition ${partition} of topic ${topic} cannot be read: ${cause.message}. ${advice}`
  return new AlthingError(cause.code, problem, { cause })
}

function wholeIn(answer: Readonly<Record<string, unknown>>): (name: string) => number {
  return (name) => {
    const value = answer[name]
    if (typeof value !== 'number' || !Number.isSafeInteger(value)) throw malformed(`answer: ${name}`)
    return value
  }
}

interface Begun {
  readonly id: number
  readonly origin: Pick<BackupManifest, 'clusterId' | 'node' | 'version'>
  readonly group: BackupGroup
  readonly partitions: readonly ListedPartition[]
  readonly shards: readonly ListedShards[]
  readonly blocks: number
}

async function begin(
  node: CalledNode,
  group: number | string,
  { withoutAccess = false, serializable = false }: TakeBackupOptions,
): Promise<Begun> {
  const answer = answerFields(await node.operate('backup.begin', { group, withoutAccess, serializable }))
  const whole = wholeIn(answer)
  return {
    id: whole('id'),
    // A node of an earlier release has none of these.
    partitions: (answer['partitions'] ?? []) as ListedPartition[],
    shards: (answer['shards'] ?? []) as ListedShards[],
    blocks: Number(answer['blocks'] ?? 0),
    origin: {
      clusterId: String(answer['clusterId']),
      node: whole('node'),
      version: String(answer['version']),
    },
    group: {
      group: whole('group'),
      name: String(answer['name']),
      revision: whole('revision'),
      compactRevision: whole('compactRevision'),
      index: whole('index'),
      keys: whole('keys'),
      leases: whole('leases'),
    },
  }
}

function manifestOf(options: TakeBackupOptions) {
  const { takenAtMs, withoutAccess = false, serializable = false, withoutMessages = false } = options
  return {
    takenAtMs: Math.round(takenAtMs),
    withoutAccess,
    serializable,
    ...(withoutMessages && { withoutMessages }),
  }
}

async function* chunksOf(
  node: CalledNode,
  id: number,
): AsyncGenerator<[Uint8Array, 'data' | 'frames'], void, undefined> {
  for (let offset = 0; ; ) {
    const { data, frames, done } = answerFields(await node.operate('backup.read', { id, offset }))
    if (!(data instanceof Uint8Array)) throw malformed('answer: data')
    if (done === true) return
    yield [data, frames === true ? 'frames' : 'data']
    offset += data.byteLength
  }
}
