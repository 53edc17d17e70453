import { mapValues } from '../../core/base/map-values.ts'
import { onTicks } from '../../core/contracts/beat.ts'
import { every } from '../../core/contracts/every.ts'
import type { Credentials } from '../access/access-control.ts'
import { anonymous, node, type PrincipalRef } from '../access/principal.ts'
import { asAlthingError, refusal } from '../../core/contracts/errors.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { Timer } from '../../core/contracts/world.ts'
import { isConsensusProtocol } from '../../protocols/consensus.ts'
import type { SyncSet } from '../../protocols/machine.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { GroupId } from '../replication/group-id.ts'
import type { ReplicatedGroup } from '../replication/replicated-group.ts'
import type { NodeStorage } from '../storage/node-storage.ts'
import type { StoreHost } from '../store/store-host.ts'
import { EndpointPool, type NodeSpeaker } from '../client/endpoint-pool.ts'
import { belongsOn, type GroupDescriptor, isNeeded, viewOf } from '../groups/group-descriptor.ts'
import type { GroupHost } from '../groups/group-host.ts'
import { GroupRegistry } from '../groups/group-registry.ts'
import { GroupRoutes } from '../groups/group-routes.ts'
import { KnownGroups } from '../groups/known-groups.ts'
import { LedGroups } from '../groups/led-groups.ts'
import { Admission } from '../members/admission.ts'
import type { KnownMembers } from '../members/known-members.ts'
import { MemberCalls } from '../members/member-calls.ts'
import { MemberEndpoints, type MemberEndpointsOptions } from '../members/member-endpoints.ts'
import { Origin } from '../members/origin.ts'
import { Membership, type MembershipOptions } from '../members/membership.ts'
import type { MemberSight } from './node-status.ts'
import { NodeAccess, type NodeAccessOptions } from './node-access.ts'
import {
  type Caller,
  itself,
  mayRepeat,
  type OperatorCall,
  type OperatorCalls,
  type Plain,
} from '../operating/operator-calls.ts'
import type { OperatorLinks } from '../operating/operator-links.ts'
import { SystemStore } from './system-store.ts'
import { type GroupsView, TroubledGroups } from '../operating/troubled-groups.ts'
import type { ClusterParts, NodeDuty, NodePlugin } from './node-plugin.ts'

export interface ClusterDutiesOptions
  extends Omit<MembershipOptions, 'system' | 'admission' | 'holdsGroups' | 'isNeeded'> {
  /** The node's folder. */
  readonly directory: string
  /** The free disk space that the write-ahead log needs, in bytes. */
  readonly spaceLowBytes: number
  readonly address: string
  /** The node's write-ahead log and snapshots. */
  readonly storage: NodeStorage
  /**
   * How long a group's preferred leader must be healthy before it gets the leadership, in milliseconds.
   * Default: 5000.
   */
  readonly leaderStableMs?: number | undefined
  /** This node's replica of the default store (group 1). */
  readonly host: StoreHost
  readonly groupHost: GroupHost
  readonly known: KnownMembers
  /** The admin operations that this node serves. */
  readonly operators: OperatorCalls
  readonly links: OperatorLinks
  readonly access?: NodeAccessOptions
  readonly ownEndpoints: MemberEndpointsOptions['own']
  /** Called when the settings or replica placement of any replication group may have changed. */
  groupsChanged(): void
  /** Returns a member's health, as seen by this node. */
  sightOf(member: NodeId): MemberSight | undefined
  /** Whether this node can host groups of this data model. */
  knowsModel(name: string): boolean
}

const forwardRetryMs = 100
/** How long a forwarded call is retried after its first failure, which is enough for an election. */
const forwardTimeoutMs = 5_000

/**
 * Assembles and runs a node's background duties: membership, group placement, access control and the blocks'
 * plug-ins. It registers their admin operations, and ticks them twice per election timeout.
 */
export class ClusterDuties {
  readonly system: SystemStore
  readonly access: NodeAccess
  readonly groups: KnownGroups
  readonly origin: Origin
  readonly admission: Admission
  readonly membership: Membership
  readonly endpoints: MemberEndpoints
  readonly routes: GroupRoutes
  readonly troubled: TroubledGroups
  /** The running plug-ins of the blocks. */
  readonly runningPlugins: readonly NodeDuty[]
  readonly #options: ClusterDutiesOptions
  readonly #registry: GroupRegistry
  readonly #ledGroups: LedGroups
  #timer: Timer | undefined
  #isClosed = false

  constructor(options: ClusterDutiesOptions, plugins: readonly NodePlugin[]) {
    const { world, self, host, groupHost, transport, operators } = options
    this.#options = options
    this.system = new SystemStore(host)
    this.access = new NodeAccess(world, { id: self, host, system: this.system }, options.access ?? {})
    this.groups = new KnownGroups(world, this.system, () => options.groupsChanged())
    const shared = { ...options, system: this.system, groups: this.groups }
    this.origin = new Origin(shared)
    this.admission = new Admission({
      ...shared,
      origin: this.origin,
      disconnect: (peer) => transport.disconnect(peer),
    })
    this.membership = new Membership({
      ...shared,
      admission: this.admission,
      holdsGroups: (id) => [...this.groups.all.values()].some((group) => belongsOn(group, id)),
      isNeeded: (id, answering) =>
        [...this.groups.all.values()].some((group) => isNeeded(group, id, answering)) ||
        this.runningPlugins.some((duty) => duty.needs?.(id, answering)),
    })
    this.routes = new GroupRoutes({
      ...shared,
      copies: groupHost.copies,
      region: options.location.region,
      credentials: () => this.credentials,
    })
    this.#registry = new GroupRegistry({
      ...shared,
      group: host.group,
      membership: this.membership,
      objection: (group, order) =>
        this.runningPlugins.flatMap((duty) => duty.objection?.(group, order) ?? [])[0],
    })
    this.troubled = new TroubledGroups(world, () => this.#groupsView())
    this.#ledGroups = new LedGroups({
      ...shared,
      isConnected: (peer) => transport.isConnected(peer) && !transport.blocked.has(peer),
      report: (group, voters) => this.#report(group, 'group.settled', { voters }),
      stableMs: options.leaderStableMs,
    })
    const memberCalls = new MemberCalls({
      ...shared,
      membership: this.membership,
      forward: (name, argument) => this.#forward(name, argument),
    })
    const parts = this.#partsForPlugins()
    this.runningPlugins = plugins.map((plugin) => plugin.start(parts))
    this.endpoints = this.#makeEndpoints()
    for (const { calls } of [memberCalls, this.#registry, this.access, this.endpoints])
      operators.register(this.#forwardedToLeader(calls))
    operators.register(this.access.ownCalls)
    for (const { leaderCalls, ownCalls } of this.runningPlugins)
      operators.register({ ...this.#forwardedToLeader(leaderCalls), ...ownCalls })
  }

  start(): void {
    this.showViews()
    const { world, electionTimeoutMs } = this.#options
    if (!this.#isClosed) this.#timer = every(onTicks(world), electionTimeoutMs / 2, () => this.#tick())
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    this.routes.close()
    for (const duty of this.runningPlugins) duty.stop?.()
  }

  /** Passes a replica its view: its group's placement. Consensus protocols do not need it, since their log has it. */
  showView(id: GroupId, replica: ReplicatedGroup): void {
    const group = this.groups.all.get(id)
    if (group === undefined || isConsensusProtocol(group.protocol ?? 'raft')) return
    replica.setView(viewOf(group, this.groups.revisionOf(group.name)))
  }

  showViews(): void {
    for (const [id, { group }] of this.#options.groupHost.copies) this.showView(id, group)
  }

  changeView(id: GroupId, revision: number, { epoch, inSync }: SyncSet): void {
    // Failures can be ignored: the protocol asks again until the view changes.
    this.#options.operators.call(['group.sync', { id, revision, epoch, inSync }], itself).catch(() => {})
  }

  #makeEndpoints(): MemberEndpoints {
    const { world, self, operators, host, ownEndpoints: own } = this.#options
    const { group } = host
    const hasLeader = (): boolean => group.isLeaderReady || (group.leader !== 0 && group.leader !== self)
    return new MemberEndpoints({ clock: world.clock, self, system: this.system, operators, own, hasLeader })
  }

  #partsForPlugins(): ClusterParts {
    const { host, groupHost, transport } = this.#options
    return {
      ...this.#options,
      group: host.group,
      copies: groupHost.copies,
      system: this.system,
      groups: this.groups,
      registry: this.#registry,
      placeOf: (member) => this.membership.placeOf(member),
      membership: this.membership,
      isConnected: (peer) => transport.isConnected(peer) && !transport.blocked.has(peer),
      openPool: () => this.#openPool(),
    }
  }

  /** Opens connections to all nodes, as this node. A getter gives its identity, which changes with access control. */
  #openPool(): EndpointPool {
    const { world, clusterId, address, book, location } = this.#options
    const principal = (): PrincipalRef => this.principal
    const node: NodeSpeaker = {
      get principal() {
        return principal()
      },
      credentials: () => this.credentials,
    }
    const endpoints = [address, ...book.members.map((member) => member.address)]
    return new EndpointPool({ world, endpoints, clusterId, greeting: { region: location.region }, node })
  }

  #tick(): void {
    this.admission.tick()
    this.membership.tick()
    this.endpoints.tick()
    this.#registry.tick()
    this.troubled.tick()
    for (const duty of this.runningPlugins) duty.tick?.()
    const { groupHost, self } = this.#options
    this.showViews()
    this.#ledGroups.tick(groupHost.copies, this.groups.all)
    groupHost.tick(this.groups.all, (group) => this.#report(group, 'group.released', { node: self }))
  }

  /** Reports to the cluster's leader, which ignores the report if the group's descriptor has changed since. */
  #report(
    { id, name }: GroupDescriptor,
    call: string,
    fields: Readonly<Record<string, Plain>>,
  ): Promise<Plain> {
    const revision = this.groups.revisionOf(name)
    return this.#options.operators.call([call, { id, revision, ...fields }], itself)
  }

  /** The credentials with which this node authenticates where the transport does not identify it. */
  get credentials(): Credentials {
    const { nodeKey } = this.access.control
    return { nodeKey }
  }

  /** The identity under which this node calls other nodes. */
  get principal(): PrincipalRef {
    return this.access.control.isEnabled ? node : anonymous
  }

  #groupsView(): GroupsView | undefined {
    if (!this.#options.host.group.isLeaderReady) return undefined
    const places = this.#registry.places().map(({ id }) => id)
    return { groups: this.groups.all.values(), places, answering: this.membership.answering }
  }

  /** Wraps operations that must run on the cluster's leader, so that any other node forwards them. */
  #forwardedToLeader(calls: Readonly<Record<string, OperatorCall>>): Record<string, OperatorCall> {
    const { group } = this.#options.host
    return mapValues(calls, (call, name) => (argument: Plain, caller: Caller) => {
      if (group.isLeaderReady) return call(argument, caller)
      if (caller.isForwarded === true) throw refusal('unavailable', 'this node is not the leader')
      return this.#callLeader(name, argument, () => call(argument, caller))
    })
  }

  /** Runs a call at the leader, and retries at its successor. The leader may change, above all when it is removed. */
  async #callLeader(name: string, argument: Plain, callHere: () => Promise<Plain>): Promise<Plain> {
    const { host, world } = this.#options
    let deadlineMs: number | undefined
    for (;;) {
      try {
        return await (host.group.isLeaderReady ? callHere() : this.#forward(name, argument))
      } catch (cause) {
        const error = asAlthingError(cause)
        const nowMs = world.clock.monotonicMs()
        deadlineMs ??= nowMs + forwardTimeoutMs
        const repeatableByPlugins = this.runningPlugins.flatMap(({ repeatable = [] }) => repeatable)
        if (this.#isClosed || !mayRepeat(name, error, repeatableByPlugins) || nowMs > deadlineMs) throw error
      }
      await pause(world, forwardRetryMs)
    }
  }

  #forward(name: string, argument: Plain): Promise<Plain> {
    const { leader } = this.#options.host.group
    if (leader === 0 || leader === this.#options.self)
      return Promise.reject(refusal('unavailable', 'no leader is known: a quorum of the members is needed'))
    // The call is made in this node's own name, since the caller has been authorized here.
    return this.#options.links.to(leader).operate(name, argument)
  }
}
