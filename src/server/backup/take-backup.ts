import { assert } from '../../core/base/assert.ts'
import { AlthingError, asAlthingError, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Store } from '../../core/contracts/store.ts'
import { StoreModel } from '../../core/model/store-model.ts'
import { malformed } from '../../cluster/client/protocol.ts'
import type { CalledNode } from '../../cluster/operating/operator-links.ts'
import { BlocksTally, type SavedBlocks } from '../../blocks/files/server/backup-blocks.ts'
import type {
  BackupGroup,
  BackupManifest,
  BackupPartition,
  BackupSection,
} from '../../cluster/backup/backup-format.ts'
import { gapsOf, groupsIn, type ListedGroup, withGaps } from './backup-gaps.ts'
import {
  type ListedShards,
  type SavedShards,
  ShardsTally,
  storeBlocks,
} from '../../blocks/shards/server/backup-shards.ts'
import type { ListedPartition } from '../../blocks/topics/server/backup-topics.ts'
import { BackupWriter } from './backup-writer.ts'
import { answerFields } from '../../cluster/backup/answer-fields.ts'

export interface TakeBackupOptions {
  /** What to back up, and from which node each group is read; one or more. */
  readonly groups: readonly { readonly group: number | string; readonly node: CalledNode }[]
  /** Also save every other group that group 1 lists, from {@link nodeOf}. One without a replica makes the backup incomplete. */
  readonly all?: boolean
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
  const { all: wantsAll = false } = options
  const stores: Begun[] = []
  for (const { group, node } of options.groups)
    stores.push(yield* takeStore({ writer, open, first: stores[0] }, node, group, options))
  const [first] = stores
  if (first === undefined) throw new AlthingError('invalid-argument', 'there is no group to back up')
  const named = stores.flatMap(({ groups = [] }) => groups)
  for (const { group, isStore } of wantsAll ? named : []) {
    if (!isStore || stores.some((each) => each.group.group === group)) continue
    const node = options.nodeOf === undefined ? options.groups[0]?.node : await options.nodeOf(group)
    if (node !== undefined) stores.push(yield* takeStore({ writer, open, first }, node, group, options))
  }
  const shards: SavedShards[] = []
  for (const each of stores.flatMap((store) => store.shards))
    shards.push(yield* takeShards(writer, each, options))
  const listed = stores.flatMap(({ partitions }) => partitions)
  const topics = listed.length === 0 ? {} : yield* takePartitions(writer, listed, options)
  const blocks = open[0] && { blocks: yield* takeBlocks(writer, open[0], options) }
  const manifest = manifestOf(first, options)
  const groups = stores.map(({ group }) => group)
  const saved = { manifest, groups, ...topics, ...blocks, ...(shards.length > 0 && { shards }) }
  const lacks = gapsOf(saved, {
    groups: named,
    wantsAll,
    elsewhere: stores.flatMap((each) => each.elsewhere),
  })
  yield writer.end(options.padding, lacks)
  return { ...saved, manifest: withGaps(manifest, lacks), bytes: writer.bytes }
}

async function* takeStore(
  { writer, open, first }: { writer: BackupWriter; open: OpenBlocks[]; first: Begun | undefined },
  node: CalledNode,
  wanted: number | string,
  options: TakeBackupOptions,
): AsyncGenerator<Uint8Array[], Begun, undefined> {
  const begun = await begin(node, wanted, options).catch((error: unknown) => {
    const name = first?.groups?.find(({ group }) => group === wanted)?.name ?? wanted
    throw isAlthingError(error, 'unavailable') ? unreadable(`group ${name}`, error) : error
  })
  const staysOpen = begun.blocks > 0 && options.withoutBlobs !== true
  if (staysOpen) open.push({ node, id: begun.id, blocks: begun.blocks })
  // A node that restarted without a quorum may not know the name.
  const { name } = first?.groups?.find(({ group }) => group === begun.group.group) ?? begun.group
  const group = { ...begun.group, name }
  // A node of an earlier release lists no groups, so they are read from its store.
  const snapshot: Uint8Array[] | undefined = begun.groups === undefined && group.group === 1 ? [] : undefined
  async function* chunks(): ReturnType<typeof chunksOf> {
    for await (const chunk of chunksOf(node, begun.id)) {
      snapshot?.push(chunk[0])
      yield chunk
    }
  }
  try {
    if (first === undefined)
      yield writer.begin(manifestOf(begun, options), staysOpen ? 'shards' : formatOf(begun))
    else if (first.origin.clusterId !== begun.origin.clusterId)
      throw new AlthingError('incompatible-peer', 'the groups are not of one cluster')
    yield* section(writer, group, chunks(), options)
  } finally {
    if (!staysOpen) await end(node, begun.id)
  }
  if (snapshot === undefined) return { ...begun, group }
  const model = new StoreModel()
  model.restore(snapshot)
  return { ...begun, groups: groupsIn(model.freeze()) }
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
    const part = `partition ${each.partition} of topic ${each.topic}`
    const node = await nodeOf(each.group)
    if (node === undefined) {
      if (!serializable) throw unreadable(part, refusal('unavailable', 'no member that answers has a copy'))
      missing.push(each)
      continue
    }
    const answer = await node
      .operate('backup.partition', { group: each.group, withoutMessages, serializable })
      .catch((error: unknown) => Promise.reject(unreadable(part, asAlthingError(error))))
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

function unreadable(part: string, cause: AlthingError): AlthingError {
  const advice = 'Try again. If its copies are lost for good, --serializable saves what is left'
  const problem = `${part} cannot be read: ${cause.message}. ${advice}`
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
  readonly groups: readonly ListedGroup[] | undefined
  readonly elsewhere: readonly string[]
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
    groups: answer['groups'] as ListedGroup[] | undefined,
    elsewhere: (answer['elsewhere'] ?? []) as string[],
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

function manifestOf({ origin, blocks }: Begun, options: TakeBackupOptions): BackupManifest {
  const { takenAtMs, withoutAccess = false, serializable = false, withoutMessages = false } = options
  return {
    ...origin,
    takenAtMs: Math.round(takenAtMs),
    withoutAccess,
    serializable,
    ...(withoutMessages && { withoutMessages }),
    ...(blocks > 0 && options.withoutBlobs === true && { withoutBlobs: true }),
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
