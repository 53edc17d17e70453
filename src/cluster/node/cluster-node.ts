import type { AccessControl } from '../access/access-control.ts'
import { anonymous } from '../access/principal.ts'
import { AlthingError, asAlthingError } from '../../core/contracts/errors.ts'
import { locationOf, type NodeLocation } from '../../core/contracts/location.ts'
import type { Connection, World } from '../../core/contracts/world.ts'
import type { ConsensusProtocol } from '../../protocols/consensus.ts'
import { type Configuration, type NodeId, raftDefaults } from '../../protocols/raft/types.ts'
import type { GroupId } from '../replication/group-id.ts'
import { peerVersion } from '../transport/message-codec.ts'
import { type NodeStorage, type OpenedGroup, spaceLowBytesOf } from '../storage/node-storage.ts'
import { type Member, PeerTransport } from '../transport/peer-transport.ts'
import type { GroupCopy } from '../store/group-copy.ts'
import { StoreHost, storeOf } from '../store/store-host.ts'
import { ClusterDuties } from './cluster-duties.ts'
import { addressOf, type ClusterNodeOptions } from './cluster-node-options.ts'
import { type ClusterProtocol, clusterProtocolOf, namedProtocol } from './cluster-protocol.ts'
import { ClusterServer } from '../serving/cluster-server.ts'
import { describeConsensus, describeGroups, describeMembers, describeStore } from './describe-node.ts'
import { Eligibility } from '../operating/drain.ts'
import { ownGroupName } from '../groups/group-descriptor.ts'
import { GroupHost, ownGroup } from '../groups/group-host.ts'
import { AddressBook } from '../members/address-book.ts'
import { MemberWatch } from '../members/member-watch.ts'
import type { NodeFolder } from './node-folder.ts'
import { registerNodeCalls } from '../operating/node-calls.ts'
import type { EndpointAddress, GroupStatus, NodeStatus } from './node-status.ts'
import { Operations } from '../operating/operations.ts'
import { OperatorCalls } from '../operating/operator-calls.ts'
import { type CalledNode, OperatorLinks } from '../operating/operator-links.ts'
import { encodeHello } from '../client/protocol.ts'
import type { CreateNodePlugin, NodePlugin } from './node-plugin.ts'
import { CopyOpener } from './copy-opener.ts'
import { Readiness } from './readiness.ts'
import { OwnMembership } from './own-membership.ts'
import type { BlobGauges } from '../operating/operations-status.ts'

const lowDiskReason = "the leader's disk is almost full: delete keys, compact, or free disk space"

/** A running member of a cluster. Create one with `openClusterNode`. */
export class ClusterNode {
  /** This node's member id, a positive integer. */
  readonly id: NodeId
  /** This node's region and zone. */
  readonly location: NodeLocation
  /** This node's connections to the other members. */
  readonly transport: PeerTransport
  /** The admin operations that this node serves. */
  readonly operators = new OperatorCalls()
  /** Resolves when the node stops: with the error if it failed or was removed, else `undefined`. Never rejects. */
  readonly closed: Promise<AlthingError | undefined>
  #resolveClosed: (error: AlthingError | undefined) => void = () => {}
  readonly #options: ClusterNodeOptions & { readonly directory: string }
  readonly #protocol: ClusterProtocol
  readonly #world: World
  readonly #folder: NodeFolder
  readonly #startedMs: number
  readonly #addressBook: AddressBook
  readonly #opener: CopyOpener
  readonly #readiness: Readiness
  readonly #plugins: readonly NodePlugin[]
  readonly #groupHost: GroupHost
  readonly #links: OperatorLinks
  readonly #eligibility: Eligibility
  readonly #operations: Operations
  readonly #memberWatch: MemberWatch
  readonly #advertised: string
  readonly #ownMembership: OwnMembership
  #duties: ClusterDuties | undefined
  #server: ClusterServer | undefined
  #address = ''
  #closing: Promise<void> | undefined

  /** Use `openClusterNode`, which also opens the data folder and starts the node. */
  constructor(
    options: ClusterNodeOptions & { readonly directory: string },
    folder: NodeFolder,
    initial: Configuration,
    protocol: ClusterProtocol = clusterProtocolOf(options, initial),
    plugins: readonly CreateNodePlugin[] = [],
  ) {
    const { world, id, members } = options
    this.#options = options
    this.#protocol = protocol
    this.#world = world
    this.id = id
    this.location = locationOf(options)
    this.#folder = folder
    this.#startedMs = world.clock.monotonicMs()
    this.closed = new Promise((resolve) => (this.#resolveClosed = resolve))
    this.#advertised = addressOf(options, initial)
    this.#addressBook = new AddressBook(members, () => this.transport.setMembers(this.#addressBook.reachable))
    const hello = (): Uint8Array => this.#hello()
    this.transport = new PeerTransport({
      world,
      self: id,
      members,
      // A getter, because an invited node learns its origin only later.
      get hello() {
        return hello()
      },
      answered: (peer, frame) => this.#ownMembership.refusedBy(peer, frame),
      gossiped: (peer, message) => this.#memberWatch.receive(peer, message),
    })
    const node = {
      options,
      address: this.#advertised,
      home: () => this.host,
      callsOf: this.callsOf.bind(this),
    }
    this.#plugins = plugins.map((create) => create(node))
    this.#opener = this.#makeOpener()
    this.#groupHost = this.#makeGroupHost()
    this.#eligibility = this.#makeEligibility()
    this.#readiness = this.#makeReadiness()
    this.#ownMembership = new OwnMembership(this, options, (reason) => this.#close(reason))
    this.#links = this.#makeLinks()
    this.#operations = this.#makeOperations()
    this.#memberWatch = this.#makeMemberWatch()
  }

  /** The consensus protocol of the default store. */
  get protocol(): ConsensusProtocol {
    return this.#protocol.name
  }

  /** This node's replica of the default store (group 1). */
  get host(): StoreHost {
    const replica = this.copies.get(ownGroup)
    if (replica === undefined) throw new AlthingError('closed', 'the node has not started')
    return storeOf(replica)
  }

  /** The replicas currently on this node, by group id. */
  get copies(): ReadonlyMap<GroupId, GroupCopy> {
    return this.#groupHost.copies
  }

  /** The replicas on this node that hold key-value stores, by group id. */
  get groups(): ReadonlyMap<GroupId, StoreHost> {
    const stores = new Map<GroupId, StoreHost>()
    for (const [id, replica] of this.copies) if (replica instanceof StoreHost) stores.set(id, replica)
    return stores
  }

  /** This node's write-ahead log and snapshots. */
  get storage(): NodeStorage {
    return this.#folder.storage
  }

  /** The node's blob storage metrics since it started. */
  get blobGauges(): BlobGauges | undefined {
    return this.#duties?.runningPlugins.find((duty) => 'gauges' in duty)?.gauges
  }

  /** Authenticates and authorizes this node's callers. */
  get access(): AccessControl {
    if (this.#duties === undefined) throw new AlthingError('closed', 'the node has not started')
    return this.#duties.access.control
  }

  /** The `host:port` that this node listens on. */
  get address(): string {
    return this.#address
  }

  /** The `host:port` at which other members reach this node. */
  get advertised(): string {
    return this.members.find(({ id }) => id === this.id)?.address ?? this.#advertised
  }

  /** The cluster's members, as known to this node. */
  get members(): readonly Member[] {
    return this.#addressBook.members
  }

  /** Whether the node is draining. See {@link drain}. */
  get isDraining(): boolean {
    return this.#server?.isDraining === true
  }

  /** Whether the node has begun to shut down. */
  get isClosing(): boolean {
    return this.#closing !== undefined
  }

  /** Returns the etcd and ZooKeeper endpoints that a member last advertised, even if it is down. */
  endpointsOf(member: NodeId): readonly EndpointAddress[] {
    return this.#duties?.endpoints.of(member) ?? []
  }

  /** Throws `unavailable` until this node has confirmed that its data belongs to the cluster, as after a restore. */
  assertServing(): void {
    this.#duties?.origin.assertAgreed(this.#duties.admission)
  }

  /** Serves an in-process connection as if it had arrived over the network. */
  accept(connection: Connection): void {
    this.#server?.accept(connection)
  }

  /** Starts the node. `openClusterNode` calls this for you. */
  async start(defaultGroup: OpenedGroup): Promise<void> {
    try {
      await this.#start(defaultGroup)
    } catch (error) {
      // The failure detector's timer would keep the process alive.
      this.#memberWatch.close()
      throw error
    }
  }

  async #start(defaultGroup: OpenedGroup): Promise<void> {
    this.#groupHost.add(ownGroup, await this.#opener.open(ownGroup, defaultGroup))
    await this.#groupHost.openAll()
    const { host } = this
    const { listen = this.#advertised, raft, leaderStableMs } = this.#options
    this.#duties = new ClusterDuties(
      {
        world: this.#world,
        clusterId: this.#options.clusterId,
        operators: this.operators,
        transport: this.transport,
        self: this.id,
        protocol: this.#protocol,
        address: this.#advertised,
        directory: this.#options.directory,
        storage: this.storage,
        spaceLowBytes: spaceLowBytesOf(this.#options.files),
        storageId: this.#folder.storageId,
        location: this.location,
        electionTimeoutMs: raft?.electionTimeoutMs ?? raftDefaults.electionTimeoutMs,
        host,
        groupHost: this.#groupHost,
        links: this.#links,
        book: this.#addressBook,
        known: this.#folder.known,
        access: this.#options.access ?? {},
        ownEndpoints: this.#options.doors ?? (() => []),
        groupsChanged: () => this.#reconcileGroups(),
        sightOf: (member) => this.#memberWatch.sightOf(member),
        knowsModel: (name) => this.#opener.knowsModel(name),
        leaderStableMs,
      },
      this.#plugins,
    )
    this.#server = this.#makeServer(this.#duties)
    registerNodeCalls(this.operators, this)
    this.storage.onSpace(() => this.#applyDiskSpace())
    this.#applyDiskSpace()
    this.#configurationChanged(host.group.configuration)
    this.#ownMembership.compareWithFlags(host.group.configuration)
    this.#address = await this.#server.listen(listen)
    for (const { group } of this.copies.values()) group.start()
    this.#duties.start()
    this.#eligibility.start()
    this.#operations.start()
    this.#memberWatch.start()
    this.#readiness.catchUp()
    this.#ownMembership.joinWhenNew(this.#folder.storageId, this.#advertised)
  }

  /** Returns the node's current status. */
  status(): NodeStatus {
    const { host } = this
    const raft = host.group.status()
    const problem = this.#readiness.problem()
    const { httpAddress, vitals, clusterId, version = '' } = this.#options
    const endpoints = this.#options.doors?.() ?? []
    return {
      id: this.id,
      clusterId,
      address: this.#address,
      ...this.location,
      httpAddress,
      ...(endpoints.length > 0 && { doors: endpoints }),
      version,
      ...describeStore(host, raft),
      consensus: describeConsensus(this.protocol, raft),
      clients: this.#server?.clients ?? 0,
      uptimeMs: this.#world.clock.monotonicMs() - this.#startedMs,
      wallMs: this.#world.clock.wallMs(),
      vitals: vitals?.(),
      isReady: problem === undefined,
      problem,
      members: describeMembers({
        self: this.id,
        members: this.members,
        raft,
        transport: this.transport,
        nowMs: this.#world.clock.monotonicMs(),
        learnerForMs: (member) => this.#duties?.membership.learnerForMs(member),
        sightOf: (member) => this.#memberWatch.sightOf(member),
        placeOf: (member) => this.#duties?.membership.placeOf(member) ?? {},
        endpointsOf: (member) => this.endpointsOf(member),
      }),
      groups: { copies: this.copies.size, leading: this.#leading },
      blocked: [...this.transport.blocked],
      operations: this.#operations.status(),
    }
  }

  /** Returns a client for a member's admin operations, authenticated as this node. */
  callsOf(member: NodeId): CalledNode {
    return this.#links.to(member)
  }

  /** Returns the status of each replica on this node. */
  groupStatuses(): readonly GroupStatus[] {
    return describeGroups(this.copies, (id) => this.#nameOf(id))
  }

  /**
   * Prepares for shutdown: transfers all leaderships and rejects new clients, while still serving connected
   * ones. Resolves within `withinMs` with the number of groups whose leadership is still to be transferred.
   */
  async drain(withinMs: number): Promise<number> {
    this.#server?.drain(true)
    return this.#eligibility.drain(withinMs)
  }

  /** Cancels a drain, so that the node accepts clients and can lead again. */
  undrain(): void {
    this.#server?.drain(false)
    this.#eligibility.set('draining', false)
  }

  /** Stops the node and releases its data folder. Calls in flight fail with `closed`. Idempotent. */
  close(): Promise<void> {
    return this.#close(undefined)
  }

  get #leading(): number {
    return [...this.copies.values()].filter(({ group }) => group.role === 'leader').length
  }

  #nameOf(id: GroupId): string {
    return id === ownGroup ? ownGroupName : (this.#duties?.groups.all.get(id)?.name ?? `group ${id}`)
  }

  #hello(): Uint8Array {
    return encodeHello({
      kind: 'peer',
      clusterId: this.#options.clusterId,
      from: this.id,
      peerVersion,
      origin: this.#duties?.origin.name,
      founders: this.#duties?.origin.founders,
      storageId: this.#folder.storageId,
      address: this.#advertised,
      ...this.location,
      ...namedProtocol(this.protocol),
      publicKey: this.#protocol.publicKeys?.[this.id],
    })
  }

  #makeOpener(): CopyOpener {
    return new CopyOpener(this.#options, this.#plugins, {
      protocol: this.#protocol,
      transport: this.transport,
      opened: (id, replica) => {
        this.#duties?.showView(id, replica.group)
        this.#eligibility.apply(replica)
        if (this.storage.space.isLow) replica.refuseGrowth(lowDiskReason)
        if (replica instanceof StoreHost) this.#operations.opened(id, replica)
      },
      changeView: (group, revision, sync) => this.#duties?.changeView(group, revision, sync),
      leaderChanged: (group, leader) => {
        this.#server?.leaderChanged(group, leader)
        if (group === ownGroup) this.#operations.leaderChanged(leader)
      },
      configurationChanged: (configuration) => this.#configurationChanged(configuration),
      configurationCommitted: (configuration, index) => this.#ownMembership.committed(configuration, index),
      failed: (error) => void this.#close(error),
    })
  }

  #makeReadiness(): Readiness {
    return new Readiness({
      world: this.#world,
      node: this,
      eligibility: this.#eligibility,
      misfit: () => this.#duties?.admission.misfit,
      caughtUp: () => this.#reconcileGroups(),
    })
  }

  #makeGroupHost(): GroupHost {
    return new GroupHost({
      world: this.#world,
      self: this.id,
      storage: this.storage,
      open: (group, opened) => this.#opener.open(group, opened),
      closing: (group) => {
        this.#server?.closeGroup((route) => route.id() === group)
        this.#operations.closing(group)
      },
      failed: (error) => void this.#close(asAlthingError(error)),
      again: () => this.#reconcileGroups(),
    })
  }

  #makeServer({ routes, admission, access, runningPlugins }: ClusterDuties): ClusterServer {
    const { host } = this
    return new ClusterServer({
      world: this.#world,
      clusterId: this.#options.clusterId,
      operators: this.operators,
      transport: this.transport,
      routes,
      duties: runningPlugins,
      access: access.control,
      limits: access.limits,
      nodeId: this.id,
      protocol: this.protocol,
      region: this.location.region,
      status: () => this.status(),
      roundTripMsTo: (region) => this.#options.delays?.roundTripMs(this.location.region, region) ?? 0,
      assertServing: () => this.assertServing(),
      admitPeer: (hello) => admission.admit(hello),
      catchUp: (done) => host.group.readBarrier(done),
    })
  }

  #makeEligibility(): Eligibility {
    const { world, id, raft } = this.#options
    return new Eligibility({
      world,
      self: id,
      copies: () => this.copies.values(),
      isConnected: (peer) => this.transport.isConnected(peer),
      electionTimeoutMs: raft?.electionTimeoutMs ?? raftDefaults.electionTimeoutMs,
      lookAtSpace: () => void this.storage.lookAtSpace(),
    })
  }

  #makeMemberWatch(): MemberWatch {
    return new MemberWatch({
      world: this.#world,
      self: this.id,
      transport: this.transport,
      hasRegion: this.location.region !== undefined,
      members: () => this.members,
      isKnown: (member) =>
        this.transport.protocolOf(member) !== undefined ||
        this.#duties?.membership.entry(member)?.value.peerVersion !== undefined,
      vitals: () => this.#options.vitals?.(),
      isDiskLow: () => this.#eligibility.hindrances.has('no-space'),
    })
  }

  #makeLinks(): OperatorLinks {
    return new OperatorLinks({
      world: this.#world,
      self: this.id,
      clusterId: this.#options.clusterId,
      region: this.location.region,
      operators: this.operators,
      addressOf: (member) => this.#addressBook.addressOf(member),
      credentials: () => this.#duties?.credentials ?? {},
      principal: () => this.#duties?.principal ?? anonymous,
    })
  }

  #makeOperations(): Operations {
    const { clusterId, version = '', replicaCheckMs = 0 } = this.#options
    return new Operations({
      world: this.#world,
      self: this.id,
      clusterId,
      version,
      operators: this.operators,
      links: this.#links,
      space: () => this.storage.space,
      hindrances: () => this.#eligibility.hindrances,
      access: () => this.#duties?.access,
      groups: () => [...this.groups].map(([group, host]) => ({ group, name: this.#nameOf(group), host })),
      copyOf: (group) => this.copies.get(group),
      troubled: () => this.#duties?.troubled.all ?? [],
      duties: () => this.#duties?.runningPlugins ?? [],
      fail: (error) => void this.#close(error),
      replicaCheckMs,
      closed: this.closed,
    })
  }

  /** A node with a full disk gives up its leaderships. Where it must lead anyway, it refuses writes that add data. */
  #applyDiskSpace(): void {
    const { isLow } = this.storage.space
    this.#eligibility.set('no-space', isLow)
    for (const replica of this.copies.values()) replica.refuseGrowth(isLow ? lowDiskReason : undefined)
  }

  #configurationChanged(configuration: Configuration): void {
    this.#addressBook.configurationChanged(configuration)
    this.#server?.membersChanged()
    this.#ownMembership.changed(configuration)
    this.#duties?.membership.wake()
  }

  #reconcileGroups(): void {
    if (this.#duties === undefined || this.#closing !== undefined) return
    for (const gone of this.#duties.routes.prune()) this.#server?.closeGroup((route) => route === gone)
    this.#duties.showViews()
    // A lagging default store may lack the descriptor of a group that is on this node, which would be removed.
    if (this.#readiness.isCaughtUp) this.#groupHost.reconcile(this.#duties.groups.all)
    this.#duties.membership.wake()
  }

  #close(reason: AlthingError | undefined): Promise<void> {
    this.#closing ??= this.#shutDown(reason)
    return this.#closing
  }

  async #shutDown(reason: AlthingError | undefined): Promise<void> {
    this.#readiness.close()
    this.#eligibility.close()
    this.#memberWatch.close()
    this.#duties?.close()
    this.#groupHost.close()
    this.#links.close()
    this.transport.close()
    await this.#server?.close()
    for (const duty of this.#duties?.runningPlugins ?? []) if (duty.close) await duty.close()
    await this.#duties?.access.close()
    try {
      await this.storage.close()
    } catch (error) {
      // After a failed write, the log cannot be closed cleanly either. That failure is already the reason.
      this.#world.logger.log(
        'warn',
        'could not close the write-ahead log during shutdown; check the disk before restarting the node',
        { reason: asAlthingError(error).message },
      )
    }
    this.#resolveClosed(reason)
  }
}
