import { byteStringFromBytes, byteStringFromText } from '../../core/base/bytes.ts'
import { asAlthingError, isAlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { ClusterNode } from '../../cluster/node/cluster-node.ts'
import type { MemberKeys } from '../../cluster/node/cluster-protocol.ts'
import { minQuotaBytes } from '../../cluster/store/store-admission.ts'
import { isConsensusProtocol } from '../../protocols/consensus.ts'
import { isSyncProtocol } from '../../protocols/machine.ts'
import { membersOf } from '../../protocols/raft/configuration.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { GroupId } from '../../cluster/replication/group-id.ts'
import type { Member } from '../../cluster/transport/peer-transport.ts'
import type { MemberStep } from '../invariants/cluster-view.ts'
import { InvariantViolation } from '../invariants/violation.ts'
import type { Damage } from '../world/simulated-disk.ts'
import type { ProcessExit, SimulatedProcess } from '../world/simulated-process.ts'
import type { Simulation } from '../world/simulation.ts'
import type { StoreConfiguration } from './configuration.ts'
import { isReadOnDemand, judgeDamage, judgeRefusal } from './damage.ts'
import { GroupUnderTest } from './group-under-test.ts'
import { simulatedKeys } from './simulated-keys.ts'
import { SystemRecords } from './system-records.ts'
import type { GroupObserver } from '../../cluster/replication/group-shell-options.ts'
import type { ClusterNodeOptions } from '../../cluster/node/cluster-node-options.ts'

export interface StoreClusterOptions {
  readonly simulation: Simulation
  readonly configuration: StoreConfiguration
  /** `openClusterNode`, which adds the parts of all blocks. */
  openNode(options: ClusterNodeOptions): Promise<ClusterNode>
  violated(violation: InvariantViolation): void
  /** Called if the damage to a node's disk hit no data, so that the node takes part again. */
  harmless(process: SimulatedProcess): void
  /** Called for every step of every state machine of group 1. */
  stepped?(step: MemberStep): void
}

/** A node's process, and what it starts with: the founding members, or its invitation. */
interface NodeSetUp extends Member {
  readonly process: SimulatedProcess
  readonly members: readonly Member[]
  readonly join?: { readonly secret: string }
  /** True once its disk was erased. Nobody may take it for the member that it was. */
  isWiped: boolean
}

export const clusterId = 'simulated'
const ownGroup: GroupId = 1

/** The simulated nodes, each on a machine of its own. The invariants check every step of their state machines. */
export class StoreCluster {
  /** These three list all nodes that ever existed, in the order of their ids, and grow as nodes join. */
  readonly endpoints: string[] = []
  readonly processes: SimulatedProcess[] = []
  readonly hosts: string[] = []
  readonly founders: readonly Member[]
  readonly records: SystemRecords
  /** How often a node refused to start from a damaged disk. */
  refusals = 0
  readonly #options: StoreClusterOptions
  readonly #groups = new Map<GroupId, GroupUnderTest>()
  readonly #nodeSetUps = new Map<NodeId, NodeSetUp>()
  readonly #nodes = new Map<NodeId, ClusterNode>()
  readonly #damaged = new Map<NodeId, Damage>()
  readonly #keys: ReadonlyMap<NodeId, MemberKeys>

  constructor(options: StoreClusterOptions) {
    this.#options = options
    this.founders = Array.from({ length: options.configuration.nodes }, (_, i) => ({
      id: i + 1,
      address: `node${i + 1}:7400`,
    }))
    this.#keys = simulatedKeys(options.configuration.clusterProtocol ?? 'raft', this.founders.length)
    this.records = new SystemRecords(() => this.own.log)
    this.group(ownGroup)
    for (const member of this.founders) this.#addNode(member, this.founders)
  }

  /** Group 1, the cluster's own. */
  get own(): GroupUnderTest {
    return this.group(ownGroup)
  }

  get groups(): ReadonlyMap<GroupId, GroupUnderTest> {
    return this.#groups
  }

  /** The observer of the group with this id, which is created on first use. */
  group(id: GroupId): GroupUnderTest {
    let group = this.#groups.get(id)
    if (group === undefined) {
      const { simulation, violated, stepped } = this.#options
      const founders = id === ownGroup ? this.founders.map((member) => member.id) : []
      const nowMs = (): number => simulation.nowMs
      const first = id === ownGroup ? undefined : this.records.firstDescriptorOf(id)
      const protocol = id === ownGroup ? this.#options.configuration.clusterProtocol : first?.protocol
      group = new GroupUnderTest({
        id,
        founders,
        protocol: isConsensusProtocol(protocol) ? protocol : undefined,
        holdsStore: first?.model === undefined,
        syncView: isSyncProtocol(first?.protocol) ? () => this.records.viewOf(id) : undefined,
        nowMs,
        violated,
        stepped: id === ownGroup ? stepped : undefined,
      })
      this.#groups.set(id, group)
    }
    return group
  }

  /** The nodes that are running now. */
  get nodes(): ClusterNode[] {
    return [...this.#nodes].filter(([id]) => this.processOf(id)?.isRunning === true).map(([, node]) => node)
  }

  idOf(process: SimulatedProcess): NodeId {
    for (const place of this.#nodeSetUps.values()) if (place.process === process) return place.id
    return 0
  }

  processOf(id: NodeId): SimulatedProcess | undefined {
    return this.#nodeSetUps.get(id)?.process
  }

  /** Starts a new node on a machine of its own, with the secret of its invitation. */
  add(member: Member, members: readonly Member[], secret: string): void {
    if (this.#nodeSetUps.has(member.id)) return
    this.#addNode(member, [...members, member], { secret })
  }

  /** Whether it has been invited, and is not yet a full member. */
  isInvited(id: NodeId): boolean {
    const state = this.records.member(id)?.state
    return state === 'invited' || state === 'joined'
  }

  /** Whether the cluster has recorded which version this node runs. */
  wasSeen(process: SimulatedProcess): boolean {
    return this.records.member(this.idOf(process))?.peerVersion !== undefined
  }

  /** Whether the node no longer counts as a replica, because its disk was damaged or erased. */
  isOut(id: NodeId): boolean {
    return this.#damaged.has(id) || this.#nodeSetUps.get(id)?.isWiped === true
  }

  /** Starts a node whose disk was corrupted while it was down, to see whether it notices. */
  damaged(process: SimulatedProcess, damage: Damage): void {
    this.#damaged.set(this.idOf(process), damage)
    process.start()
  }

  /** Whether all other voters have this member's storage id on disk, so that none will mistake an empty disk for it. */
  isKnown(id: NodeId, storageId: string): boolean {
    return this.own.configuration.voters.every((voter) => {
      if (voter === id || this.isOut(voter)) return true
      const names = this.processOf(voter)?.disk.names
      const file = names?.get(`node-${voter}/known-members.json`)
      if (names === undefined || file === undefined || file === 'folder' || names.hasUnsynced) return false
      // The file is searched as bytes, since it may be damaged.
      return byteStringFromBytes(file.read(0, file.size)).includes(byteStringFromText(storageId))
    })
  }

  /** Restarts the node with an empty disk and its old id. */
  wipe(id: NodeId): void {
    const place = this.#nodeSetUps.get(id)
    if (place === undefined) return
    place.isWiped = true
    place.process.crash('power')
    this.#nodes.delete(id)
    place.process.disk.wipe()
    place.process.start()
  }

  /** Checks that a node which has lost its disk neither leads nor is ready to serve. */
  lookAtWiped(): void {
    for (const { id, isWiped } of this.#nodeSetUps.values()) {
      const node = isWiped ? this.#nodes.get(id) : undefined
      if (node === undefined || this.processOf(id)?.isRunning !== true) continue
      const isLeading = [...node.groups.values()].some(({ group }) => group.role === 'leader')
      if (!isLeading && !node.status().isReady) continue
      const what = `node ${id} restarted with an empty disk and should be rejected, but it ${isLeading ? 'leads' : 'serves'}`
      this.#options.violated(new InvariantViolation('wiped-node-stays-out', what))
    }
  }

  /** The leader of each topic partition transfers its leadership to the next running replica. */
  handOverPartitions(): void {
    for (const node of this.nodes)
      for (const [id, { group }] of node.copies) {
        if (node.groups.has(id) || group.role !== 'leader') continue
        const voters = group.configuration.voters.filter((voter) => this.processOf(voter)?.isRunning === true)
        group.transferLeadership(voters[(voters.indexOf(node.id) + 1) % voters.length] ?? node.id)
      }
  }

  /** Compares the state of every replica that has applied its whole log with the reference. */
  checkReplicas(): InvariantViolation | undefined {
    for (const node of this.nodes) {
      if (this.isOut(node.id)) continue
      for (const [id, { group, model }] of node.groups) {
        if (group.appliedIndex !== this.group(id).log.index) continue
        const violation = this.group(id).checkWhole(node.id, group.appliedIndex, model)
        if (violation !== undefined) return violation
      }
    }
    return undefined
  }

  #addNode(member: Member, members: readonly Member[], join?: { readonly secret: string }): void {
    const { id } = member
    const process = this.#options.simulation.process(`node${id}`, (world) => this.#run(id, world), {
      acceptExit: (exit) => this.#acceptExit(id, exit),
      autoStart: false,
    })
    this.#nodeSetUps.set(id, { ...member, join, process, members, isWiped: false })
    this.endpoints.push(member.address)
    this.processes.push(process)
    this.hosts.push(process.host)
    process.start()
  }

  async #run(id: NodeId, world: World): Promise<void> {
    this.#nodes.delete(id)
    const place = this.#nodeSetUps.get(id) as NodeSetUp
    if (!(await this.#mayTakePart(id, world))) return
    const { configuration } = this.#options
    const node = await this.#options.openNode({
      world,
      id,
      clusterId,
      members: place.members,
      join: place.join,
      protocol: configuration.clusterProtocol,
      keys: this.#keys.get(id),
      raft: {
        electionTimeoutMs: configuration.electionTimeoutMs,
        heartbeatMs: configuration.heartbeatMs,
        inflightMessagesMax: configuration.inflightMessagesMax,
        messageBytesMax: configuration.messageBytesMax,
        leaseDriftMax: configuration.leaseDriftMax,
      },
      files: {
        segmentBytes: configuration.segmentBytes,
        snapshotBlockBytes: configuration.snapshotBlockBytes,
        spaceLowBytes: configuration.segmentBytes,
      },
      snapshotEntries: configuration.snapshotEntries,
      snapshotAgeMs: configuration.snapshotAgeMs,
      keepEntries: configuration.keepEntries,
      keepRevisions: configuration.keepRevisions,
      lingerMs: configuration.lingerMs,
      log: configuration.log,
      replicaCheckMs: configuration.replicaCheckMs,
      // Shortened, so that groups are handed over within a run.
      ...(configuration.sync && { leaderStableMs: 300 }),
      store: {
        cacheBytes: configuration.cacheBytes,
        ...(configuration.hasQuota && { bounds: { quotaBytes: minQuotaBytes } }),
      },
      ...this.#observersOf(place),
    })
    this.#nodes.set(id, node)
    const failure = await node.closed
    if (failure !== undefined) throw failure
  }

  /** A wiped node is no member, so the invariants do not see its steps. */
  #observersOf({ id, isWiped }: NodeSetUp): Pick<ClusterNodeOptions, 'observer' | 'groupObserver'> {
    if (isWiped) return {}
    const observe = (group: GroupId): GroupObserver =>
      this.group(group).observe(id, {
        model: () => this.#nodes.get(id)?.groups.get(group)?.model,
        isFull: () => this.#nodes.get(id)?.storage.space.isLow === true,
      })
    // Convergent replicas share no log, so a log's invariants do not apply to them.
    const hasOneLog = (group: GroupId): boolean => {
      const protocol = this.records.firstDescriptorOf(group)?.protocol
      return isConsensusProtocol(protocol ?? 'raft') || isSyncProtocol(protocol)
    }
    return { observer: observe(ownGroup), groupObserver: (group) => (hasOneLog(group) ? observe(group) : {}) }
  }

  /**
   * Checks a damaged disk. A node that refuses it stays out for the rest of the run. With an empty disk it would have
   * forgotten votes and entries that the others count on, so it could only return as another member.
   */
  async #mayTakePart(id: NodeId, world: World): Promise<boolean> {
    const damage = this.#damaged.get(id)
    if (damage === undefined) return true
    const verdict = await judgeDamage(world, `node-${id}`, { clusterId, nodeId: id }, damage, this.#groups)
    // The damage is in a file that is read on demand. The node starts, must stop before it returns wrong data, and
    // stays out.
    if (verdict === 'harmless' && isReadOnDemand(damage)) return true
    if (verdict === 'harmless') {
      this.#damaged.delete(id)
      this.#options.harmless(this.processOf(id) as SimulatedProcess)
      return true
    }
    this.#refused(verdict)
    return false
  }

  #refused(verdict: 'refused' | InvariantViolation): void {
    if (verdict === 'refused') this.refusals++
    else this.#options.violated(verdict)
  }

  /** A node may exit only for a failed or damaged disk, after its removal, or when it is refused after a wipe. */
  #acceptExit(id: NodeId, { error }: ProcessExit): boolean {
    this.#nodes.delete(id)
    if (isDiskFailure(error)) return true
    const damage = this.#damaged.get(id)
    const corruption = causeOf(error, 'corrupt')
    if (damage !== undefined && corruption !== undefined) {
      this.#refused(judgeRefusal(corruption, damage))
      return true
    }
    if (isAlthingError(error, 'not-member') && this.#hasLeft(id)) return true
    // A wiped node that had joined by invitation presents its token again, which is used up.
    const isRefused = isAlthingError(error, 'incompatible-peer') || isAlthingError(error, 'permission-denied')
    if (isRefused && this.#nodeSetUps.get(id)?.isWiped === true) return true
    this.#options.violated(toViolation(id, error))
    return true
  }

  #hasLeft(id: NodeId): boolean {
    const state = this.records.member(id)?.state
    const isMember = membersOf(this.own.configuration).includes(id)
    return (
      state === 'leaving' || state === 'removed' || !isMember || this.#nodeSetUps.get(id)?.isWiped === true
    )
  }
}

export function isDiskFailure(error: unknown): boolean {
  return causeOf(error, 'disk-failed') !== undefined
}

function causeOf(error: unknown, code: 'disk-failed' | 'corrupt'): Error | undefined {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    if (isAlthingError(cause, code)) return cause
  }
  return undefined
}

function toViolation(id: NodeId, error: unknown): InvariantViolation {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    if (cause instanceof InvariantViolation) return cause
    if (cause.name === 'AssertionError')
      return new InvariantViolation('assertion', `node ${id}: ${cause.message}`, cause.stack)
  }
  const { code, message } = asAlthingError(error)
  const stack = error instanceof Error ? error.stack : undefined
  const what = `node ${id} stopped unexpectedly: ${message} [${code}]`
  return new InvariantViolation('node-goes-on', what, stack)
}
