import { AlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { type StoreState, writeSnapshot } from '../../core/model/snapshot.ts'
import { caughtUp } from '../replication/replicated-group.ts'
import type { GroupCopy } from '../store/group-copy.ts'
import type { StoreHost } from '../store/store-host.ts'
import type { FrozenPartition } from '../../blocks/topics/server/log/frozen-partition.ts'
import { PartitionHost } from '../../blocks/topics/server/log/partition-host.ts'
import type { NodeAccess } from '../node/node-access.ts'
import type { OperatorCalls, Plain } from '../operating/operator-calls.ts'
import { type FrozenKeys, isShardCopy } from '../../blocks/shards/server/shard-copy.ts'
import { blobKeys, type BlockRecord } from '../../blocks/files/server/block-record.ts'
import { blocksIn } from '../../blocks/files/server/backup-blocks.ts'
import { groupsIn, partsElsewhere } from '../../server/backup/backup-gaps.ts'
import { keyBlocks, listShards, shardMapsIn } from '../../blocks/shards/server/backup-shards.ts'
import { backupState, hasPrefix } from './backup-state.ts'
import { partitionsIn } from '../../blocks/topics/server/backup-topics.ts'
import { fieldsOf, optionalFlag, requiredWhole } from '../operating/call-fields.ts'
import type { HeldBlocks } from '../../blocks/files/server/held-blocks.ts'
import { recordBackup } from './last-backup.ts'
import { salvagePartition, salvageShard, salvageStore } from './salvage.ts'

/** A group whose store this node has a copy of. */
export interface HostedGroup {
  readonly group: number
  /** `default` for the cluster's own. */
  readonly name: string
  readonly host: StoreHost
}

export interface BackupCallsOptions {
  readonly world: World
  readonly nodeId: number
  readonly clusterId: string
  readonly version: string
  groups(): readonly HostedGroup[]
  copyOf(group: number): GroupCopy | undefined
  access(): NodeAccess | undefined
  blocks(): HeldBlocks | undefined
  /** Resolves when the node serves no more. */
  readonly closed: Promise<unknown>
}

/** Backups open at a time: each holds on to a state that would otherwise be let go. */
const backupsOpenMax = 4
/** One that nobody reads from for so long is closed. */
const backupIdleMs = 60_000

/** A partition's snapshot is cut into pieces of this size. */
const pieceBytes = 256 * 1024

/** `frames`: it holds records of a partition, and no snapshot. */
type Chunk = { readonly data: Uint8Array; readonly frames?: boolean; readonly done?: boolean }

interface FrozenBlocks {
  readonly held: HeldBlocks
  readonly records: readonly BlockRecord[]
  readonly mayLack: boolean
}

interface OpenBackup {
  chunks: Iterator<Chunk> | AsyncIterator<Chunk>
  readonly release: (() => void) | undefined
  /** Of the cluster's own group, where it lists any. */
  readonly blocks: FrozenBlocks | undefined
  /** Where the next chunk begins. */
  offset: number
  /** Given again when its answer was lost on the way. */
  last: { readonly offset: number; readonly chunk: Promise<Chunk> } | undefined
  idle: Timer
}

/**
 * The calls with which a backup is read from a node:
 *
 *     backup.list                                       -> [{ group, name }] of which the node has a copy
 *     backup.list   { logs: [group] }                   -> [{ group, lastTerm, lastIndex }]: where these logs end
 *     backup.begin  { group, withoutAccess, serializable } -> { id, clusterId, node, version, group, name, revision, compactRevision, index, keys, leases, partitions, shards, blocks, groups, elsewhere }
 *     backup.partition { group, withoutMessages, serializable } -> { id, clusterId, start, end }: as `begin`, for a partition of a topic
 *     backup.shard  { group }                           -> { id }: the keys of this node's copy of a shard, as they are
 *     backup.blocks { id }                              after the store of group 1 has been read: its blocks are read next, from offset 0
 *     backup.touch  { id }                              keeps it open
 *     backup.read   { id, offset }                      -> { data, frames, done }
 *     backup.end    { id }
 *     backup.record { revision, bytes, lacks, isIncomplete } on the leader: a backup has been taken now
 *
 * `begin` makes sure that the copy has all that was acknowledged before the call, and freezes it: in constant time, since the trees of the store are copied on
 * write. `read` writes out one chunk (256 KiB at most; 1 MiB of a block) a call, so the node serves on, and holds one chunk in memory, not the backup.
 */
export function registerBackupCalls(operators: OperatorCalls, options: BackupCallsOptions): void {
  const backups = new OpenBackups(options)
  operators.register({
    'backup.list': async (argument) => list(options, argument),
    'backup.begin': (argument) => backups.begin(argument),
    'backup.partition': (argument) => backups.beginPartition(argument),
    'backup.shard': (argument) => backups.beginShard(argument),
    'backup.blocks': async (argument) => backups.turnToBlocks(argument),
    'backup.touch': async (argument) => backups.touch(argument),
    'backup.read': async (argument) => backups.read(argument),
    'backup.end': async (argument) => backups.end(argument),
    'backup.record': (argument) => recordBackup(options, argument),
  })
}

function list(options: BackupCallsOptions, argument: Plain): Plain {
  const { logs } = fieldsOf(argument, ['logs'])
  if (logs === undefined) return options.groups().map(({ group, name }) => ({ group, name }))
  if (!Array.isArray(logs)) throw invalidArgument('logs', logs, 'a list of group numbers')
  return logs.map(Number).map((group) => {
    const log = options.copyOf(group)?.group
    const lastIndex = log?.status().lastIndex ?? 0
    return { group, lastIndex, lastTerm: log?.term?.(lastIndex) ?? 0 }
  })
}

class OpenBackups {
  readonly #options: BackupCallsOptions
  readonly #open = new Map<number, OpenBackup>()
  #lastId = 0

  constructor(options: BackupCallsOptions) {
    this.#options = options
    void options.closed.then(() => {
      for (const id of this.#open.keys()) this.end({ id })
    })
  }

  async begin(argument: Plain): Promise<Plain> {
    const fields = fieldsOf(argument, ['group', 'withoutAccess', 'serializable'])
    const found = this.#find(fields['group'] ?? 1)
    const withoutAccess = optionalFlag(fields, 'withoutAccess') ?? false
    await this.#admit(found.host, fields)
    const mayLack = optionalFlag(fields, 'serializable') === true
    const salvaged = mayLack ? (await salvageStore(this.#options.world, found.host)).freeze() : undefined
    const { current } = (salvaged ?? found.host.model.freeze()).keys
    const held =
      found.group === 1 && hasPrefix(current, blobKeys.block('')) ? this.#options.blocks() : undefined
    if (held === undefined) return this.#freeze(found, salvaged, withoutAccess)
    try {
      // Without a quorum nothing can be held, and no node deletes anything.
      if (!mayLack) await held.hold()
      await this.#admit(found.host, fields)
      return this.#freeze(found, salvaged, withoutAccess, { held, mayLack })
    } catch (error) {
      held.release()
      throw error
    }
  }

  turnToBlocks(argument: Plain): Plain {
    const { id } = fieldsOf(argument, ['id'])
    const backup = this.#backup(id)
    if (backup.blocks === undefined) throw refusal('not-found', `backup ${String(id)} has no blocks`)
    Object.assign(backup, { chunks: blockChunks(backup.blocks), offset: 0, last: undefined })
    return this.touch(argument)
  }

  touch(argument: Plain): Plain {
    const { id } = fieldsOf(argument, ['id'])
    this.#touch(id as number, this.#backup(id))
    return null
  }

  async beginPartition(argument: Plain): Promise<Plain> {
    const { nodeId, clusterId } = this.#options
    const fields = fieldsOf(argument, ['group', 'withoutMessages', 'serializable'])
    const group = requiredWhole(fields, 'group')
    const withoutMessages = optionalFlag(fields, 'withoutMessages') ?? false
    const copy = this.#options.copyOf(group)
    if (!(copy instanceof PartitionHost))
      throw refusal('not-found', `node ${nodeId} has no partition in group ${group}`)
    await this.#admit(copy, fields)
    const frozen = fields['serializable'] === true ? salvagePartition(copy) : copy.freeze()
    const { model } = frozen
    if (withoutMessages) model.apply({ type: 'trim', offset: model.highWatermark })
    const id = this.#add(partitionChunks(frozen), frozen.release)
    return { id, clusterId, start: model.start, end: model.highWatermark }
  }

  async beginShard(argument: Plain): Promise<Plain> {
    const group = requiredWhole(fieldsOf(argument, ['group']), 'group')
    const copy = this.#options.copyOf(group)
    if (!isShardCopy(copy))
      throw refusal('not-found', `node ${this.#options.nodeId} has no copy of shard ${group}`)
    this.#options.access()?.assertCurrent()
    return { id: this.#add(shardChunks(await salvageShard(this.#options.world, copy))) }
  }

  async read(argument: Plain): Promise<Plain> {
    const { id, offset } = fieldsOf(argument, ['id', 'offset'])
    const backup = this.#backup(id)
    this.#touch(id as number, backup)
    if (backup.last === undefined || backup.last.offset !== offset) {
      if (backup.offset !== offset)
        throw invalidArgument('offset', offset, `${backup.offset}: a backup is read once, from its beginning`)
      backup.last = { offset: backup.offset, chunk: nextChunk(backup) }
    }
    return { done: false, ...(await backup.last.chunk) }
  }

  end(argument: Plain): Plain {
    const { id } = fieldsOf(argument, ['id'])
    const backup = this.#open.get(Number(id))
    backup?.idle.cancel()
    backup?.release?.()
    this.#open.delete(Number(id))
    return null
  }

  async #admit(copy: GroupCopy, fields: ReturnType<typeof fieldsOf>): Promise<void> {
    if (optionalFlag(fields, 'serializable') !== true) await caughtUp(copy.group)
    else if (copy.group.failure !== undefined) throw copy.group.failure
    else this.#options.access()?.assertCurrent()
  }

  #add(chunks: OpenBackup['chunks'], release?: () => void, blocks?: FrozenBlocks): number {
    if (this.#open.size >= backupsOpenMax) {
      release?.()
      throw new AlthingError('overloaded', `${backupsOpenMax} backups are being read from this node already`)
    }
    const id = ++this.#lastId
    this.#open.set(id, { chunks, release, blocks, offset: 0, last: undefined, idle: this.#idleTimer(id) })
    return id
  }

  #find(group: unknown): HostedGroup {
    const groups = this.#options.groups()
    const found = groups.find((each) => each.group === group || each.name === group)
    if (found !== undefined) return found
    const have = groups.map((each) => each.name).join(', ')
    throw refusal(
      'not-found',
      `node ${this.#options.nodeId} has no copy of group ${String(group)}, but of ${have}`,
    )
  }

  #freeze(
    { group, name, host }: HostedGroup,
    salvaged: StoreState | undefined,
    withoutAccess: boolean,
    source?: Omit<FrozenBlocks, 'records'>,
  ): Plain {
    const { nodeId, clusterId, version } = this.#options
    const state = backupState(salvaged ?? host.model.freeze(), withoutAccess)
    // Without a quorum, this node's model of group 1 may be too old to compare with.
    const own = group === 1 ? state : salvaged === undefined ? this.#find(1).host.model.freeze() : undefined
    const records = source === undefined ? [] : blocksIn(state)
    const id = this.#add(storeChunks(state), () => source?.held.release(), source && { ...source, records })
    const { revision, compactRevision, current } = state.keys
    const origin = { id, clusterId, node: nodeId, version, group, name }
    const index = host.group.appliedIndex
    const size = { keys: current.size, leases: state.leases.ttls.size }
    const partitions = partitionsIn(state).map((each) => ({ ...each }))
    const shards = shardMapsIn(state).map((map) => ({ ...listShards(map) }))
    return {
      ...origin,
      revision,
      compactRevision,
      index,
      ...size,
      partitions,
      shards,
      blocks: records.length,
      groups: groupsIn(state).map((each) => ({ ...each })),
      elsewhere: own === undefined ? [] : partsElsewhere(state, own),
    }
  }

  #backup(id: unknown): OpenBackup {
    const backup = this.#open.get(Number(id))
    if (backup !== undefined) return backup
    throw refusal(
      'not-found',
      `no backup ${String(id)} is open: it was ended, or nobody read from it for ${backupIdleMs / 1_000} s`,
    )
  }

  #touch(id: number, backup: OpenBackup): void {
    backup.idle.cancel()
    backup.idle = this.#idleTimer(id)
    backup.blocks?.held.renew()
  }

  #idleTimer(id: number): Timer {
    return this.#options.world.timers.after(backupIdleMs, () => this.end({ id }))
  }
}

async function nextChunk(backup: OpenBackup): Promise<Chunk> {
  const next = await backup.chunks.next()
  if (next.done === true) return { data: new Uint8Array(0), done: true }
  backup.offset += next.value.data.byteLength
  return next.value
}

function* storeChunks(state: StoreState): Generator<Chunk> {
  for (const data of writeSnapshot(state)) yield { data }
}

async function* blockChunks({ held, records, mayLack }: FrozenBlocks): AsyncGenerator<Chunk> {
  for await (const data of held.parts(records, mayLack)) yield { data }
}

function* shardChunks({ kvs, revision }: FrozenKeys): Generator<Chunk> {
  for (const data of keyBlocks(kvs, revision)) yield { data }
}

async function* partitionChunks({ model, frames }: FrozenPartition): AsyncGenerator<Chunk> {
  const snapshot = Buffer.concat(model.snapshot())
  for (let at = 0; at < snapshot.length; at += pieceBytes)
    yield { data: snapshot.subarray(at, at + pieceBytes) }
  for await (const data of frames) yield { data, frames: true }
}
