import { asAlthingError } from '../../core/contracts/errors.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import type { GroupBeginning } from '../storage/group-beginning.ts'
import type { GroupId } from '../replication/group-id.ts'
import type { NodeStorage, OpenedGroup } from '../storage/node-storage.ts'
import type { NodeId } from '../replication/replicated-group.ts'
import type { GroupCopy } from '../store/group-copy.ts'
import { belongsOn, type GroupDescriptor } from './group-descriptor.ts'

export interface GroupHostOptions {
  readonly world: World
  readonly self: NodeId
  readonly storage: NodeStorage
  /** Creates a replica over its storage, with the data model that the storage names. The caller starts it. */
  open(id: GroupId, opened: OpenedGroup): Promise<GroupCopy>
  /** Called before a replica is removed, so that its clients can be sent elsewhere. */
  closing(id: GroupId): void
  /** Called when the disk has failed. */
  failed(error: unknown): void
  /** Called after a passing failure. It must call {@link GroupHost.reconcile} with the current groups. */
  again(): void
}

/** The default store. Every node has a replica of it, and it has no descriptor. */
export const ownGroup: GroupId = 1

const retryMs = 1_000

/**
 * Creates, runs and removes this node's replicas to match the group descriptors. Each step is idempotent, so
 * a node resumes after a crash.
 */
export class GroupHost {
  readonly #options: GroupHostOptions
  readonly #replicas = new Map<GroupId, GroupCopy>()
  /** The groups whose replica this node has removed, but whose descriptor still lists it in `former`. */
  #released: readonly GroupId[] = []
  readonly #reporting = new Set<GroupId>()
  #pendingGroups: ReadonlyMap<GroupId, GroupDescriptor> | undefined
  #isReconciling = false
  #isClosed = false
  #retry: Timer | undefined

  constructor(options: GroupHostOptions) {
    this.#options = options
  }

  get copies(): ReadonlyMap<GroupId, GroupCopy> {
    return this.#replicas
  }

  add(id: GroupId, replica: GroupCopy): void {
    this.#replicas.set(id, replica)
  }

  /** Starts all replicas found on disk. Obsolete ones are removed once the default store has caught up. */
  async openAll(): Promise<void> {
    for (const [id, opened] of this.#options.storage.groups) {
      if (!this.#replicas.has(id)) this.#replicas.set(id, await this.#options.open(id, opened))
    }
  }

  /** Creates and removes local replicas to match `groups`, which must be up to date. */
  reconcile(groups: ReadonlyMap<GroupId, GroupDescriptor>): void {
    this.#pendingGroups = groups
    if (this.#isReconciling || this.#isClosed) return
    this.#isReconciling = true
    this.#reconcileLatest().then(
      () => (this.#isReconciling = false),
      (error: unknown) => this.#failed(error),
    )
  }

  /** Reports this node's removed replicas to the cluster's leader, until the metadata shows their removal. */
  tick(
    groups: ReadonlyMap<GroupId, GroupDescriptor>,
    reportReleased: (group: GroupDescriptor) => Promise<unknown>,
  ): void {
    for (const id of this.#released) {
      const group = groups.get(id)
      if (group?.former.includes(this.#options.self) !== true || this.#reporting.has(id)) continue
      this.#reporting.add(id)
      const done = (): void => void this.#reporting.delete(id)
      reportReleased(group).then(done, done)
    }
  }

  close(): void {
    this.#isClosed = true
    this.#retry?.cancel()
    for (const replica of this.#replicas.values()) replica.close()
  }

  /** Removes unwanted replicas, then creates missing ones. It repeats if `reconcile` was called meanwhile. */
  async #reconcileLatest(): Promise<void> {
    const { storage, self } = this.#options
    const belongsHere = (group: GroupDescriptor | undefined): boolean =>
      group !== undefined && belongsOn(group, self)
    while (this.#pendingGroups !== undefined && !this.#isClosed) {
      const wanted = this.#pendingGroups
      this.#pendingGroups = undefined
      this.#released = []
      for (const [id, replica] of [...this.#replicas])
        if (id !== ownGroup && !belongsHere(wanted.get(id)))
          await this.#removeReplica(id, replica, wanted.has(id))
      for (const id of [...storage.retired]) if (!wanted.has(id)) await storage.removeGroup(id)
      for (const group of wanted.values())
        if (belongsHere(group) && !this.#replicas.has(group.id)) await this.#create(group)
      this.#released = [...wanted.values()]
        .filter(
          (group) => group.former.includes(self) && !belongsHere(group) && !this.#replicas.has(group.id),
        )
        .map(({ id }) => id)
    }
  }

  async #create(group: GroupDescriptor): Promise<void> {
    const { storage, world, self } = this.#options
    if (this.#isClosed) return
    const { id, name } = group
    const opened = storage.groups.get(id) ?? (await storage.createGroup(id, beginningOf(group, self)))
    const replica = await this.#options.open(id, opened)
    if (this.#isClosed) {
      replica.close()
      return
    }
    this.#replicas.set(id, replica)
    replica.group.start()
    world.logger.log('info', "started this node's replica of a replication group", {
      node: self,
      group: id,
      name,
    })
  }

  /** Removes a replica. If the group lives on, it keeps the last log position, so that a later replica votes safely. */
  async #removeReplica(id: GroupId, replica: GroupCopy, livesOn: boolean): Promise<void> {
    const { storage, world, self, closing } = this.#options
    closing(id)
    const votingFloor = replica.group.giveUp()
    replica.close()
    this.#replicas.delete(id)
    await (livesOn ? storage.retireGroup(id, votingFloor) : storage.removeGroup(id))
    const message = livesOn
      ? "removed this node's replica of a group"
      : 'removed a replication group from this node'
    world.logger.log('info', message, { node: self, group: id })
  }

  #failed(error: unknown): void {
    this.#isReconciling = false
    if (this.#isClosed) return
    const { code, message } = asAlthingError(error)
    this.#options.world.logger.log(
      'error',
      "could not create or remove this node's replica of a group; retrying unless the disk has failed",
      { reason: message },
    )
    // Storage failures stop the node. Any other failure may pass, so retry.
    if (code === 'disk-failed' || code === 'corrupt' || code === 'incompatible-peer')
      this.#options.failed(error)
    else this.#retry = this.#options.world.timers.after(retryMs, () => this.#options.again())
  }
}

/** A founder starts with the initial voters. A later member starts with none, and waits for the leader. */
function beginningOf({ founders, model, protocol }: GroupDescriptor, self: NodeId): GroupBeginning {
  return { voters: founders.includes(self) ? founders : [], model, protocol }
}
