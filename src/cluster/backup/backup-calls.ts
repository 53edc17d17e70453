import { ownGroup } from '../groups/group-host.ts'
import { AlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { type StoreState, writeSnapshot } from '../../core/model/snapshot.ts'
import { caughtUp } from '../replication/replicated-group.ts'
import type { GroupCopy } from '../store/group-copy.ts'
import type { StoreHost } from '../store/store-host.ts'
import type { NodeAccess } from '../node/node-access.ts'
import type { OperatorCalls, Plain } from '../operating/operator-calls.ts'
import { groupsIn, partsElsewhere, type BackupSource, type Chunk, type HeldData } from './backup-source.ts'
import { backupState } from './backup-state.ts'
import { type Fields, fieldsOf, optionalFlag } from '../operating/call-fields.ts'
import { recordBackup } from './last-backup.ts'
import { salvageStore } from './salvage.ts'

/** A group whose store has a replica on this node. */
export interface HostedGroup {
  readonly group: number
  /** The group's name. The default store is named `default`. */
  readonly name: string
  readonly host: StoreHost
}

export interface BackupCallsOptions {
  /** The clock, network and disk to run on. */
  readonly world: World
  /** This node's member id. */
  readonly nodeId: number
  /** The id of the node's cluster. */
  readonly clusterId: string
  /** The Althing version that the node runs. */
  readonly version: string
  /** Returns the key-value groups that have a replica on this node. */
  groups(): readonly HostedGroup[]
  /** Returns this node's replica of a group, if it has one. */
  copyOf(group: number): GroupCopy | undefined
  /** Returns the node's access control state, if available. */
  access(): NodeAccess | undefined
  /** The sources of the data that blocks keep outside the key-value store. */
  readonly sources: readonly BackupSource[]
  /** Resolves when the node has stopped. */
  readonly closed: Promise<unknown>
}

/** The most backups open at a time. Each pins a frozen state in memory. */
const maxBackupsOpen = 4
/** The limit for joint backups. A sharded store needs one for each shard, all frozen together and read later. */
const maxJointBackups = 1_000
/** A backup that nobody reads for this long is closed. */
const backupIdleMs = 60_000

interface OpenBackup {
  chunks: Iterator<Chunk> | AsyncIterator<Chunk>
  readonly release: (() => void) | undefined
  readonly held: readonly HeldData[]
  readonly isJoint: boolean
  /** The offset at which the next chunk begins. */
  offset: number
  /** The last chunk, kept so that a client can retry after a lost reply. */
  last: { readonly offset: number; readonly chunk: Promise<Chunk> } | undefined
  idle: Timer
}

/**
 * Registers the admin operations through which a client reads a backup from a node. Each block adds its own.
 *
 *     backup.list                                       -> [{ group, name }] of this node's replicas
 *     backup.list   { logs: [group] }                   -> [{ group, lastTerm, lastIndex }]: where these logs end
 *     backup.begin  { group, withoutAccess, serializable, joint } -> { id, clusterId, node, version, group, name, revision, compactRevision, index, keys, leases, groups, elsewhere }
 *     backup.touch  { id }                              keeps it open
 *     backup.read   { id, offset }                      -> { data, frames, done }
 *     backup.end    { id }
 *     backup.record { revision, bytes, lacks, isIncomplete } on the leader: a backup has been taken now
 *
 * `begin` waits until the replica has all acknowledged writes, and freezes it in constant time, since the store's
 * trees are copy-on-write. Each `read` returns one chunk of at most 256 KiB, or 1 MiB of a block's data. So the node
 * keeps serving, and holds only one chunk in memory.
 */
export function registerBackupCalls(operators: OperatorCalls, options: BackupCallsOptions): void {
  const backups = new OpenBackups(options)
  operators.register({
    'backup.list': async (argument) => listGroups(options, argument),
    'backup.begin': (argument) => backups.begin(argument),
    'backup.touch': async (argument) => backups.touch(argument),
    'backup.read': async (argument) => backups.read(argument),
    'backup.end': async (argument) => backups.end(argument),
    'backup.record': (argument) => recordBackup(options, argument),
  })
  for (const [name, call] of options.sources.flatMap(({ calls }) => Object.entries(calls)))
    operators.register({ [name]: (argument) => call(argument, backups) })
}

function listGroups(options: BackupCallsOptions, argument: Plain): Plain {
  const { logs } = fieldsOf(argument, ['logs'])
  if (logs === undefined) return options.groups().map(({ group, name }) => ({ group, name }))
  if (!Array.isArray(logs)) throw invalidArgument('logs', logs, 'a list of group numbers')
  return logs.map(Number).map((group) => {
    const log = options.copyOf(group)?.group
    const lastIndex = log?.status().lastIndex ?? 0
    return { group, lastIndex, lastTerm: log?.term?.(lastIndex) ?? 0 }
  })
}

/** The backups that clients are reading from this node, each with its frozen state and read position. */
export class OpenBackups {
  readonly options: BackupCallsOptions
  readonly #open = new Map<number, OpenBackup>()
  #lastId = 0

  constructor(options: BackupCallsOptions) {
    this.options = options
    void options.closed.then(() => {
      for (const id of this.#open.keys()) this.end({ id })
    })
  }

  /**
   * Freezes a store's state for a backup. If blocks keep data outside the store, such as file contents, it pins that
   * data first. A `serializable` backup needs no quorum: its state is salvaged from this replica's whole log.
   */
  async begin(argument: Plain): Promise<Plain> {
    const fields = fieldsOf(argument, ['group', 'withoutAccess', 'serializable', 'joint'])
    const hosted = this.#hostedGroup(fields['group'] ?? ownGroup)
    const withoutAccess = optionalFlag(fields, 'withoutAccess') ?? false
    const settings = { withoutAccess, isJoint: optionalFlag(fields, 'joint') ?? false }
    await this.admit(hosted.host, fields)
    const isSerializable = optionalFlag(fields, 'serializable') === true
    const salvaged = isSerializable
      ? (await salvageStore(this.options.world, hosted.host)).freeze()
      : undefined
    const state = salvaged ?? hosted.host.model.freeze()
    const held =
      hosted.group === ownGroup ? this.options.sources.flatMap((each) => each.toHold?.(state) ?? []) : []
    if (held.length === 0) return this.#freeze(hosted, salvaged, settings, held)
    try {
      // Without a quorum nothing can be pinned, but no node deletes anything either.
      if (!isSerializable) for (const each of held) await each.hold()
      // Catch up again, so that the frozen state is newer than the pins.
      await this.admit(hosted.host, fields)
      return this.#freeze(hosted, salvaged, settings, held)
    } catch (error) {
      for (const each of held) each.release()
      throw error
    }
  }

  /**
   * Switches an open backup to its next section: the pinned data, such as file contents, that `isWanted`
   * selects. Reading restarts at offset 0.
   */
  turnTo(argument: Plain, isWanted: (held: HeldData) => boolean): Plain {
    const { id } = fieldsOf(argument, ['id'])
    const backup = this.#backup(id)
    const held = backup.held.find(isWanted)
    if (held === undefined)
      throw refusal('not-found', `backup ${String(id)} does not contain the requested group or section`)
    Object.assign(backup, { chunks: held.chunks(), offset: 0, last: undefined })
    return this.touch(argument)
  }

  touch(argument: Plain): Plain {
    const { id } = fieldsOf(argument, ['id'])
    this.#keepOpen(id as number, this.#backup(id))
    return null
  }

  async read(argument: Plain): Promise<Plain> {
    const { id, offset } = fieldsOf(argument, ['id', 'offset'])
    const backup = this.#backup(id)
    this.#keepOpen(id as number, backup)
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

  /** Waits until the replica is current. A `serializable` backup needs only a healthy one and current permissions. */
  async admit(copy: GroupCopy, fields: Fields): Promise<void> {
    if (optionalFlag(fields, 'serializable') !== true) await caughtUp(copy.group)
    else if (copy.group.failure !== undefined) throw copy.group.failure
    else this.options.access()?.assertCurrent()
  }

  /** Registers an open backup, and returns its id. `release` is called when the backup ends. */
  add(
    chunks: OpenBackup['chunks'],
    release?: () => void,
    held: readonly HeldData[] = [],
    isJoint = false,
  ): number {
    const max = isJoint ? maxJointBackups : maxBackupsOpen
    if ([...this.#open.values()].filter((each) => each.isJoint === isJoint).length >= max) {
      release?.()
      throw new AlthingError('overloaded', `${max} backups are being read from this node already`)
    }
    const id = ++this.#lastId
    const idle = this.#idleTimer(id)
    this.#open.set(id, { chunks, release, held, isJoint, offset: 0, last: undefined, idle })
    return id
  }

  #hostedGroup(group: unknown): HostedGroup {
    const groups = this.options.groups()
    const hosted = groups.find((each) => each.group === group || each.name === group)
    if (hosted !== undefined) return hosted
    const names = groups.map((each) => each.name).join(', ')
    throw refusal(
      'not-found',
      `node ${this.options.nodeId} has no replica of group ${String(group)}; it has ${names}`,
    )
  }

  #freeze(
    { group, name, host }: HostedGroup,
    salvaged: StoreState | undefined,
    { withoutAccess, isJoint }: Record<'withoutAccess' | 'isJoint', boolean>,
    held: readonly HeldData[],
  ): Plain {
    const { nodeId, clusterId, version, sources } = this.options
    const state = backupState(salvaged ?? host.model.freeze(), withoutAccess)
    // The default store says which data is on other servers. A salvage leaves it out, as it may be too old here.
    let defaultState = group === ownGroup ? state : undefined
    if (salvaged === undefined) defaultState ??= this.#hostedGroup(ownGroup).host.model.freeze()
    const blockMetadata: Record<string, Plain> = {}
    for (const each of sources) Object.assign(blockMetadata, each.list(state))
    for (const each of held) Object.assign(blockMetadata, each.freeze(state, salvaged !== undefined))
    const id = this.add(storeChunks(state), () => held.forEach((each) => each.release()), held, isJoint)
    const { revision, compactRevision, current } = state.keys
    const origin = { id, clusterId, node: nodeId, version, group, name }
    const position = { revision, compactRevision, index: host.group.appliedIndex }
    return {
      ...origin,
      ...position,
      keys: current.size,
      leases: state.leases.ttls.size,
      ...blockMetadata,
      groups: groupsIn(state, sources).map((each) => ({ ...each })),
      elsewhere: defaultState === undefined ? [] : partsElsewhere(state, defaultState, sources),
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

  #keepOpen(id: number, backup: OpenBackup): void {
    backup.idle.cancel()
    backup.idle = this.#idleTimer(id)
    for (const each of backup.held) each.renew()
  }

  #idleTimer(id: number): Timer {
    return this.options.world.timers.after(backupIdleMs, () => this.end({ id }))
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
