import { asAlthingError } from '../../../core/contracts/errors.ts'
import { canMove, namedProtocol } from '../../../cluster/node/cluster-protocol.ts'
import { decodeJoinToken } from '../../../cluster/members/join-token.ts'
import type { Plain } from '../../../cluster/operating/operator-calls.ts'
import { membersOf } from '../../../protocols/raft/configuration.ts'
import type { NodeId } from '../../../protocols/raft/types.ts'
import { atNode, type ClientContext, type ClientProgram } from './client-process.ts'
import type { StoreConfiguration } from '../../../testing/store-simulation/configuration.ts'
import type { StoreCluster } from '../../../testing/store-simulation/store-cluster.ts'
import type { Survival } from '../../../testing/store-simulation/survival.ts'
import { attempt, think } from '../../../testing/store-simulation/client-calls.ts'

export interface AdministratorOptions {
  readonly cluster: StoreCluster
  readonly survival: Survival
  /** Called once the first named group serves, so that its clients can start. */
  groupCreated(id: number, name: string): void
}

const maxVoters = 5
const maxNodes = 9
const maxWipeTries = 20
const retryMs = 100
const maxGroups = 4
const maxGroupNames = 8
const maxRemovals = 5
const callTimeoutMs = 8_000
/** A call that got no answer may still take effect for this long, since nodes forward it across changes of leader. */
const unsettledMs = 30_000
const waitMs = 4_000
/** The errors with which the cluster may refuse a change that is not possible now. */
const refusals = ['conflict', 'not-found', 'incompatible-peer', 'not-member']

/** A simulated operator, who changes the cluster's members and groups while clients and faults go on. */
export class Administrator {
  readonly #options: AdministratorOptions
  #groupsCreated = 0
  #groupNamesUsed = 0

  constructor(options: AdministratorOptions) {
    this.#options = options
  }

  /** Adds, removes, replaces, promotes and wipes members at random. */
  readonly changeMembers: ClientProgram = async (context) => {
    while (context.configuration.sync !== undefined && this.#groupsCreated === 0)
      await think(context, retryMs)
    while (!context.isStopping()) {
      await think(context, context.configuration.membersMsMean)
      if (!context.isStopping()) await this.#changeMembers(context)
    }
  }

  /** Creates and removes groups at random. */
  readonly changeGroups: ClientProgram = async (context) => {
    const { cluster } = this.#options
    // A protocol other than Raft is refused until every member is known to support it.
    const areSeen = (): boolean =>
      this.#groupsCreated > 0 || cluster.processes.every((process) => cluster.wasSeen(process))
    while (groupShapeOf(context.configuration).protocol !== undefined && !areSeen() && !context.isStopping())
      await think(context, retryMs)
    while (!context.isStopping()) {
      if (this.#groupNamesUsed >= maxGroupNames) return
      if (this.#groupsCreated === 0) await this.#createGroup(context)
      else if (this.#groupsCreated < maxGroups) await this.#createAndRemoveGroup(context)
      await think(context, context.configuration.groupsMsMean)
    }
  }

  /** Moves the first named group to other nodes, or gives it another leader. */
  readonly moveGroup: ClientProgram = async (context) => {
    const { cluster } = this.#options
    const { random, configuration } = context
    while (!context.isStopping()) {
      await think(context, configuration.sync?.moveMsMean ?? 0)
      const [group] = cluster.records.groups
      const liveVoters = cluster.own.configuration.voters.filter((id) => !cluster.isOut(id))
      if (group === undefined || context.isStopping()) continue
      const nodes = random.shuffle(random.chance(0.4) ? group.members : liveVoters).slice(0, group.replicas)
      // The members may have changed by the time that the call arrives.
      await this.#change(context, 'group.move', { name: group.name, nodes }, ['invalid-argument'])
    }
  }

  /** Makes one random change. Nodes that are "out" have lost their disk for good, and are mostly replaced first. */
  async #changeMembers(context: ClientContext): Promise<void> {
    const { cluster } = this.#options
    const { random } = context
    const { configuration } = cluster.own
    const dead = membersOf(configuration).filter((id) => cluster.isOut(id))
    const learners = configuration.learners ?? []
    const draw = random.float()
    if (dead.length > 0 && draw < 0.7) return this.#replace(context, random.pick(dead))
    if (draw < 0.25) return this.#wipe(context)
    if (learners.length > 0 && draw < 0.5) return this.#promote(context, random.pick(learners))
    const isLarge = configuration.voters.length >= maxVoters || cluster.processes.length >= maxNodes
    if (isLarge || draw < 0.6) return this.#remove(context)
    await this.#invite(context, 'member.add', random.chance(0.4) ? { learner: true } : {})
  }

  async #replace(context: ClientContext, dead: NodeId): Promise<void> {
    if (this.#options.cluster.processes.length >= maxNodes) return
    if (await this.#invite(context, 'member.replace', { dead })) context.counts.replacements++
  }

  /**
   * Erases a voter's disk. Its node comes back as if it were new, and nobody may take it for the former member. It
   * retries until that is safe, since another change is usually in progress.
   */
  async #wipe(context: ClientContext): Promise<void> {
    const { cluster } = this.#options
    for (let tries = 0; tries < maxWipeTries; tries++) {
      const id = cluster.own.configuration.voters.find((voter) => this.#mayWipe(voter))
      if (id !== undefined) {
        context.counts.wipes++
        cluster.wipe(id)
        return
      }
      await think(context, retryMs)
    }
  }

  #mayWipe(id: NodeId): boolean {
    const { cluster, survival } = this.#options
    const record = cluster.records.member(id)
    if (record?.storageId === undefined || cluster.isOut(id) || !survival.mayLose(id)) return false
    return cluster.isKnown(id, record.storageId)
  }

  async #promote(context: ClientContext, id: NodeId): Promise<void> {
    if (await this.#change(context, 'member.promote', { id, waitMs })) context.counts.promotions++
  }

  /** Removes any member, the leader included, provided that the remaining ones can still make progress. */
  async #remove(context: ClientContext): Promise<void> {
    const { cluster, survival } = this.#options
    const { voters } = cluster.own.configuration
    const minVoters = context.random.chance(0.2) ? 2 : 3
    const leader = cluster.nodes.find(({ host }) => host.group.role === 'leader')?.id
    const eligible = membersOf(cluster.own.configuration).filter((id) => survival.mayLeave(id))
    if (eligible.length === 0) return
    const isLeader = leader !== undefined && eligible.includes(leader) && context.random.chance(0.4)
    const id = isLeader ? leader : context.random.pick(eligible)
    if (voters.includes(id) && voters.length <= minVoters) return
    if ((await this.#change(context, 'member.remove', { id, waitMs })) === undefined) return
    context.counts.removals++
    if (id === leader) context.counts.leaderRemovals++
  }

  async #invite(
    context: ClientContext,
    name: string,
    argument: Readonly<Record<string, Plain>>,
  ): Promise<boolean> {
    const answer = await this.#change(context, name, argument)
    if (answer === undefined) return false
    const { id, secret, members } = decodeJoinToken((answer as { token: string }).token)
    context.counts.invitations++
    this.#options.cluster.add({ id, address: `node${id}:7400` }, members, secret)
    return true
  }

  async #createGroup(context: ClientContext): Promise<string | undefined> {
    // A group whose answer was lost may exist, so its name is not used again.
    const name = `group${++this.#groupNamesUsed}`
    const shape = groupShapeOf(context.configuration)
    const answer = await this.#change(context, 'group.create', { name, replicas: 3, waitMs, ...shape })
    if (answer === undefined) return undefined
    this.#groupsCreated++
    context.counts.groupsCreated++
    const { id } = answer as { id: number }
    if (this.#groupsCreated === 1) this.#options.groupCreated(id, name)
    return name
  }

  async #createAndRemoveGroup(context: ClientContext): Promise<void> {
    const name = await this.#createGroup(context)
    if (name === undefined) return
    await think(context, context.configuration.groupsMsMean)
    for (let tries = 0; tries < maxRemovals; tries++) {
      if ((await this.#change(context, 'group.remove', { name })) === undefined) continue
      context.counts.groupsRemoved++
      return
    }
  }

  /** Makes one administrative call. Resolves with `undefined` if that got no answer, or was refused. */
  async #change(
    context: ClientContext,
    name: string,
    argument: Plain,
    moreRefusals: readonly string[] = [],
  ): Promise<Plain | undefined> {
    const allowDiskLoss = this.#options.survival.keepQuiet(callTimeoutMs + unsettledMs)
    return attempt(context, async () => {
      try {
        // Any node forwards the call to the leader.
        const address = context.random.pick(context.endpoints)
        const answer = await atNode(context, address, callTimeoutMs, (client) =>
          client.operate(name, argument),
        )
        allowDiskLoss()
        return answer
      } catch (error) {
        if (asAlthingError(error).outcome === 'none') allowDiskLoss()
        throw error
      }
    }, [...refusals, ...moreRefusals])
  }
}

/** How the named groups of a run are replicated. */
function groupShapeOf({ sync, clusterProtocol = 'raft' }: StoreConfiguration): {
  readonly protocol?: string
  readonly replicas?: number
  readonly minInSync?: number
} {
  if (sync !== undefined)
    return { protocol: sync.protocol, replicas: sync.replicas, minInSync: sync.minInSync }
  return canMove(clusterProtocol) ? namedProtocol(clusterProtocol) : {}
}
