import { asAlthingError } from '../../../core/contracts/errors.ts'
import { canMove, namedProtocol } from '../../../cluster/node/cluster-protocol.ts'
import { decodeJoinToken } from '../../../cluster/members/join-token.ts'
import { type MemberRecord, memberKeys } from '../../../cluster/members/member-record.ts'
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
  /** A group serves: clients may come. */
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
/** A call without an answer may still be carried out: leaders come and go, and hand on. */
const unsettledMs = 30_000
const waitMs = 4_000
/** What the cluster may say to a change that does not fit in now. */
const refusals = ['conflict', 'not-found', 'incompatible-peer', 'not-member']

/** Changes who belongs to the cluster, and which groups there are, as operators do, while everything else goes on. */
export class Administrator {
  readonly #options: AdministratorOptions
  #groupNumber = 0
  #groupNames = 0

  constructor(options: AdministratorOptions) {
    this.#options = options
  }

  /** Members come and go. */
  readonly changeMembers: ClientProgram = async (context) => {
    while (context.configuration.sync !== undefined && this.#groupNumber === 0) await think(context, retryMs)
    while (!context.isStopping()) {
      await think(context, context.configuration.membersMsMean)
      if (!context.isStopping()) await this.#changeMembers(context)
    }
  }

  /** Groups come and go. */
  readonly changeGroups: ClientProgram = async (context) => {
    const { cluster } = this.#options
    // Another protocol than raft is refused until every member is known to have it.
    const areSeen = (): boolean =>
      this.#groupNumber > 0 || cluster.processes.every((process) => cluster.wasSeen(process))
    while (groupShapeOf(context.configuration).protocol !== undefined && !areSeen() && !context.isStopping())
      await think(context, retryMs)
    while (!context.isStopping()) {
      if (this.#groupNames >= maxGroupNames) return
      if (this.#groupNumber === 0) await this.#createGroup(context)
      else if (this.#groupNumber < maxGroups) await this.#createAndRemoveGroup(context)
      await think(context, context.configuration.groupsMsMean)
    }
  }

  /** The first group goes to other nodes, or gets another leader. */
  readonly moveGroup: ClientProgram = async (context) => {
    const { cluster } = this.#options
    const { random, configuration } = context
    while (!context.isStopping()) {
      await think(context, configuration.sync?.moveMsMean ?? 0)
      const [group] = cluster.records.groups
      const able = cluster.own.configuration.voters.filter((id) => !cluster.isOut(id))
      if (group === undefined || context.isStopping()) continue
      const nodes = random.shuffle(random.chance(0.4) ? group.members : able).slice(0, group.replicas)
      // The members may be others by the time that it is read.
      await this.#change(context, 'group.move', { name: group.name, nodes }, ['invalid-argument'])
    }
  }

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
   * A machine loses its disk, and its node comes back as if it were new: nobody may take it for the member that it was. Waits for a moment in which that may be: most of the time
   * something else is just being changed.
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
    const record = cluster.records.get<MemberRecord>(memberKeys.record(id))
    if (record?.storageId === undefined || cluster.isOut(id) || !survival.mayLose(id)) return false
    return cluster.isKnown(id, record.storageId)
  }

  async #promote(context: ClientContext, id: NodeId): Promise<void> {
    if (await this.#change(context, 'member.promote', { id, waitMs })) context.counts.promotions++
  }

  /** Any member, the leader as well as others; but who is left must be able to go on. */
  async #remove(context: ClientContext): Promise<void> {
    const { cluster, survival } = this.#options
    const { voters } = cluster.own.configuration
    const smallest = context.random.chance(0.2) ? 2 : 3
    const leader = cluster.nodes.find(({ host }) => host.group.role === 'leader')?.id
    const eligible = membersOf(cluster.own.configuration).filter((id) => survival.mayLeave(id))
    if (eligible.length === 0) return
    const isLeader = leader !== undefined && eligible.includes(leader) && context.random.chance(0.4)
    const id = isLeader ? leader : context.random.pick(eligible)
    if (voters.includes(id) && voters.length <= smallest) return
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
    // One whose answer was lost may be there: its name is not used again.
    const name = `group${++this.#groupNames}`
    const shape = groupShapeOf(context.configuration)
    const answer = await this.#change(context, 'group.create', { name, replicas: 3, waitMs, ...shape })
    if (answer === undefined) return undefined
    this.#groupNumber++
    context.counts.groupsCreated++
    const { id } = answer as { id: number }
    if (this.#groupNumber === 1) this.#options.groupCreated(id, name)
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

  /** The answer, or `undefined` where there was none, or a refusal. */
  async #change(
    context: ClientContext,
    name: string,
    argument: Plain,
    moreRefusals: readonly string[] = [],
  ): Promise<Plain | undefined> {
    const settled = this.#options.survival.keepQuiet(callTimeoutMs + unsettledMs)
    return attempt(context, async () => {
      try {
        // Any node hands the call on to the leader.
        const address = context.random.pick(context.endpoints)
        const answer = await atNode(context, address, callTimeoutMs, (client) =>
          client.operate(name, argument),
        )
        settled()
        return answer
      } catch (error) {
        if (asAlthingError(error).outcome === 'none') settled()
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
