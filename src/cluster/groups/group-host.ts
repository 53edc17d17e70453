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
  readonly #copies = new Map<GroupId, GroupCopy>()
  /** The groups that list this node as `former`, and whose replica it has finished removing. */
  #released: readonly GroupId[] = []
  readonly #releasing = new Set<GroupId>()
  #wanted: ReadonlyMap<GroupId, GroupDescriptor> | undefined
  #isReconciling = false
  #isClosed = false
  #retry: Timer | undefined

  constructor(options: GroupHostOptions) {
    this.#options = options
  }

  get copies(): ReadonlyMap<GroupId, GroupCopy> {
    return this.#copies
  }

  add(id: GroupId, copy: GroupCopy): void {
    this.#copies.set(id, copy)
  }

  /** Starts all replicas found on disk. Obsolete ones are removed once the default store has caught up. */
  async openAll(): Promise<void> {
    for (const [id, opened] of this.#options.storage.groups) {
      if (!this.#copies.has(id)) this.#copies.set(id, await this.#options.open(id, opened))
    }
  }

  /** Creates and removes local replicas to match `groups`, which must be up to date. */
  reconcile(groups: ReadonlyMap<GroupId, GroupDescriptor>): void {
    this.#wanted = groups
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
      if (group?.former.includes(this.#options.self) !== true || this.#releasing.has(id)) continue
      this.#releasing.add(id)
      const done = (): void => void this.#releasing.delete(id)
      reportReleased(group).then(done, done)
    }
  }

  close(): void {
    this.#isClosed = true
    this.#retry?.cancel()
    for (const copy of this.#copies.values()) copy.close()
  }

  /** Removes unwanted replicas, then creates missing ones. It repeats if `reconcile` was called meanwhile. */
  async #reconcileLatest(): Promise<void> {
    const { storage, self } = this.#options
    const isHere = (group: GroupDescriptor | undefined): boolean =>
      group !== undefined && belongsOn(group, self)
    while (this.#wanted !== undefined && !this.#isClosed) {
      const wanted = this.#wanted
      this.#wanted = undefined
      this.#released = []
      for (const [id, copy] of [...this.#copies])
        if (id !== ownGroup && !isHere(wanted.get(id))) await this.#removeReplica(id, copy, wanted.has(id))
      for (const id of [...storage.retired]) if (!wanted.has(id)) await storage.removeGroup(id)
      for (const group of wanted.values())
        if (isHere(group) && !this.#copies.has(group.id)) await this.#create(group)
      this.#released = [...wanted.values()]
        .filter((group) => group.former.includes(self) && !isHere(group) && !this.#copies.has(group.id))
        .map(({ id }) => id)
    }
  }

  async #create(group: GroupDescriptor): Promise<void> {
    const { storage, world, self } = this.#options
    if (this.#isClosed) return
    const { id, name } = group
    const opened = storage.groups.get(id) ?? (await storage.createGroup(id, beginningOf(group, self)))
    const copy = await this.#options.open(id, opened)
    if (this.#isClosed) {
      copy.close()
      return
    }
    this.#copies.set(id, copy)
    copy.group.start()
    world.logger.log('info', "started this node's replica of a replication group", {
      node: self,
      group: id,
      name,
    })
  }

  /** Removes a replica. If the group lives on, the node saves its voting floor, since it may get a replica again. */
  async #removeReplica(id: GroupId, copy: GroupCopy, livesOn: boolean): Promise<void> {
    const { storage, world, self, closing } = this.#options
    closing(id)
    const votingFloor = copy.group.giveUp()
    copy.close()
    this.#copies.delete(id)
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
