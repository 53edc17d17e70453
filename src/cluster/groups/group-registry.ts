import { errorText } from '../../core/base/error-text.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { checkRegion } from '../../core/contracts/location.ts'
import type { World } from '../../core/contracts/world.ts'
import { consensusProtocols, isConsensusProtocol } from '../../protocols/consensus.ts'
import { type GroupProtocol, isSyncProtocol, type SyncSet, syncProtocols } from '../../protocols/machine.ts'
import type { GroupId } from '../replication/group-id.ts'
import type { NodeId, ReplicatedGroup } from '../replication/replicated-group.ts'
import {
  conflict,
  contended,
  type Fields,
  fieldsOf,
  optionalWhole,
  requiredText,
  requiredWhole,
} from '../operating/call-fields.ts'
import { type ClusterProtocol, canMove, namedProtocol } from '../node/cluster-protocol.ts'
import type { Membership } from '../members/membership.ts'
import type { OperatorCall, Plain } from '../operating/operator-calls.ts'
import type { SystemChange, SystemStore } from '../node/system-store.ts'
import {
  checkGroupName,
  type GroupDescriptor,
  groupKeys,
  maxGroups,
  isSettled,
  moveTo,
  released,
  ownGroupName,
  syncOf,
} from './group-descriptor.ts'
import type { KnownGroups } from './known-groups.ts'
import { ownGroup } from './group-host.ts'
import { type Place, placeGroup, planGroups } from './plan-groups.ts'

export type GroupOrder = 'remove' | 'leadFrom'

export interface GroupRegistryOptions {
  readonly world: World
  /** This node's replica of the default store. */
  readonly group: ReplicatedGroup
  readonly protocol: ClusterProtocol
  readonly system: SystemStore
  readonly groups: KnownGroups
  readonly membership: Membership
  /** Whether this node supports the data model. */
  knowsModel(name: string): boolean
  /** Returns the reason why the block that owns the group forbids the operation, if it does. */
  objection(group: string, order: GroupOrder): string | undefined
}

interface NewGroups {
  readonly names: readonly string[]
  readonly replicas?: number
  /** The name of the groups' data model. Default: a key-value store. */
  readonly model?: string | undefined
  readonly leaderRegion?: string | undefined
  /** The replication protocol. Default: raft. */
  readonly protocol?: GroupProtocol | undefined
  readonly minInSync?: number | undefined
}

const replicasDefault = 3
const maxReplicas = 9
const writeAttempts = 8
const waitMsDefault = 10_000
/** The most descriptors in one transaction. */
const maxDescriptorsPerTxn = 64

/**
 * Maintains the settings and replica placement of all replication groups, and balances replicas across
 * members. It runs on the cluster's leader.
 */
export class GroupRegistry {
  readonly #options: GroupRegistryOptions
  #isPlacing = false
  /** The inputs of the last tick, if it found nothing to rebalance. Equal inputs are not planned again. */
  #lastBalanced: { readonly groups: unknown; readonly places: string } | undefined

  constructor(options: GroupRegistryOptions) {
    this.#options = options
  }

  /** Returns the members that may hold replicas: the voters that are not leaving, with location and reachability. */
  places(): Place[] {
    const { membership } = this.#options
    const { configuration, records, answering } = membership
    return configuration.voters
      .filter((id) => records.get(id)?.state !== 'leaving')
      .map((id) => ({ id, isAvailable: answering.has(id), ...membership.placeOf(id) }))
  }

  /** Rebalances replicas and preferred leaders if needed. */
  tick(): void {
    const { group, groups, system, world } = this.#options
    if (this.#isPlacing || !group.isLeaderReady || groups.all.size === 0) return
    const places = this.places()
    const inputs = { groups: groups.all, places: JSON.stringify(places) }
    if (this.#lastBalanced?.groups === inputs.groups && this.#lastBalanced.places === inputs.places) return
    const changed = planGroups([...groups.all.values()], places)
    this.#lastBalanced = changed.length === 0 ? inputs : undefined
    if (changed.length === 0) return
    this.#isPlacing = true
    const changes = changed.map((value) => {
      const modRevision = groups.revisionOf(value.name)
      return { key: groupKeys.descriptor(value.id), value, modRevision }
    })
    system
      .change(changes)
      .catch((error: unknown) => {
        const reason = errorText(error)
        world.logger.log(
          'debug',
          "could not save which nodes hold each group's replicas; trying again later",
          { reason },
        )
      })
      .finally(() => (this.#isPlacing = false))
  }

  /** The id of the next group, unless a concurrent change takes it. */
  get nextId(): GroupId {
    return this.#options.system.get<number>(groupKeys.counter)?.value ?? ownGroup + 1
  }

  /**
   * Creates groups, atomically with the changes that `extraChanges` returns. Resolves with `undefined`, and creates
   * nothing, after a concurrent change.
   */
  async add(
    { names, replicas = replicasDefault, leaderRegion, model, protocol, minInSync }: NewGroups,
    extraChanges: (ids: readonly GroupId[]) => readonly SystemChange[] = () => [],
  ): Promise<GroupDescriptor[] | undefined> {
    const { system, groups: known } = this.#options
    const taken = names.find((name) => known.named(name) !== undefined)
    if (taken !== undefined) throw conflict(`group ${taken} already exists`)
    if (known.all.size + names.length > maxGroups)
      throw conflict(`there are ${known.all.size} groups already, and the limit is ${maxGroups}`)
    const counter = system.get<number>(groupKeys.counter)
    const firstId = this.nextId
    const added: GroupDescriptor[] = []
    const places = this.places()
    for (const name of names) {
      const members = placeGroup([...known.all.values(), ...added], places, replicas, { name, leaderRegion })
      added.push({
        id: firstId + added.length,
        name,
        model,
        protocol,
        minInSync,
        replicas,
        members,
        founders: members,
        placed: [],
        former: [],
        leaderRegion,
      })
    }
    const isWritten = await system.change([
      { key: groupKeys.counter, value: firstId + added.length, modRevision: counter?.modRevision ?? 0 },
      ...added.map((value) => ({ key: groupKeys.descriptor(value.id), value, modRevision: 0 })),
      ...extraChanges(added.map(({ id }) => id)),
    ])
    return isWritten ? added : undefined
  }

  /**
   * Moves a group's replicas to `members` and pins them there, with the first as leader. Resolves once the
   * placement is saved. Rejects with `not-found`, `invalid-argument` or `conflict`.
   */
  async move(id: GroupId, members: readonly NodeId[]): Promise<void> {
    await this.#rewrite([id], (group) => {
      this.#checkMove(group, members)
      return { ...moveTo(group, members), isPinned: true }
    })
  }

  /** Sets or, with `undefined`, clears these groups' preferred leader region. Pinned groups keep their leader. */
  async leadFrom(ids: readonly GroupId[], region: string | undefined): Promise<void> {
    if (region !== undefined) checkRegion('leaderRegion', region)
    const { groups } = this.#options
    const outdated = ids.filter((id) => groups.all.has(id) && groups.all.get(id)?.leaderRegion !== region)
    for (let i = 0; i < outdated.length; i += maxDescriptorsPerTxn)
      await this.#rewrite(outdated.slice(i, i + maxDescriptorsPerTxn), (group) => ({
        ...group,
        leaderRegion: region,
      }))
  }

  /** The admin operations that manage groups, by name. */
  get calls(): Readonly<Record<string, OperatorCall>> {
    return {
      'group.list': async () => this.#list(),
      'group.create': async (argument) => this.#create(argument),
      'group.remove': async (argument) => this.#remove(argument),
      'group.move': async (argument) => this.#move(argument),
      'group.unpin': async (argument) => this.#unpin(argument),
      'group.leadFrom': async (argument) => this.#leadFrom(argument),
      'group.settled': async (argument) => this.#recordVoters(argument),
      'group.sync': async (argument) => this.#recordInSync(argument),
      'group.released': async (argument) => this.#recordRemoval(argument),
    }
  }

  #list(): Plain {
    const { voters } = this.#options.membership.configuration
    const defaultGroup = {
      id: ownGroup,
      name: ownGroupName,
      replicas: voters.length,
      members: voters,
      isSettled: true,
      ...namedProtocol(this.#options.protocol.name),
    }
    const others = [...this.#options.groups.all.values()].map((group): Plain => {
      const { id, name, replicas, members, model, leaderRegion, isPinned, protocol } = group
      return {
        id,
        name,
        replicas,
        members,
        isSettled: isSettled(group),
        ...(model !== undefined && { model }),
        ...(protocol !== undefined && { protocol }),
        ...(isSyncProtocol(protocol) && { inSync: syncOf(group).inSync }),
        ...(leaderRegion !== undefined && { leaderRegion }),
        ...(isPinned === true && { isPinned }),
      }
    })
    return [defaultGroup, ...others]
  }

  async #create(argument: Plain): Promise<Plain> {
    const fields = fieldsOf(argument, ['name', 'replicas', 'waitMs', 'model', 'protocol', 'minInSync'])
    const name = checkGroupName(requiredText(fields, 'name'))
    const replicas = optionalWhole(fields, 'replicas') ?? replicasDefault
    if (replicas > maxReplicas) throw conflict(`a group has at most ${maxReplicas} replicas`)
    const model = this.#modelFrom(fields)
    const replication = replicationFrom(fields, replicas)
    for (let attempt = 0; attempt < writeAttempts; attempt++) {
      const [group] = (await this.add({ names: [name], replicas, model, ...replication })) ?? []
      if (group !== undefined)
        return this.#waitUntilServing(group, optionalWhole(fields, 'waitMs') ?? waitMsDefault)
    }
    throw contended('groups')
  }

  /** The requested data model, or `undefined` for a key-value store. */
  #modelFrom(fields: Fields): string | undefined {
    if (fields['model'] === undefined) return undefined
    const model = requiredText(fields, 'model')
    if (!this.#options.knowsModel(model))
      throw invalidArgument('model', model, 'the name of a data model that this node supports')
    return model
  }

  /** Waits until the group's first leader has reported, which shows that the group serves. */
  async #waitUntilServing({ id, name, members }: GroupDescriptor, waitMs: number): Promise<Plain> {
    const { groups, membership } = this.#options
    const isServing = await membership.until(() => (groups.all.get(id)?.placed.length ?? 0) > 0, waitMs)
    return { id, name, members, isServing }
  }

  async #remove(argument: Plain): Promise<Plain> {
    const name = requiredText(fieldsOf(argument, ['name']), 'name')
    const group = this.#options.groups.require(name)
    this.#assertAllowed(name, 'remove')
    await this.#options.system.change([{ key: groupKeys.descriptor(group.id), value: undefined }])
    return { id: group.id, name }
  }

  #assertAllowed(name: string, order: GroupOrder): void {
    const objection = this.#options.objection(name, order)
    if (objection !== undefined) throw conflict(`group ${name} ${objection}`)
  }

  async #move(argument: Plain): Promise<Plain> {
    const fields = fieldsOf(argument, ['name', 'nodes'])
    const { id, name } = this.#movableGroup(fields)
    const nodes = fields['nodes'] as readonly NodeId[]
    await this.move(id, nodes)
    return { id, name, members: nodes }
  }

  async #unpin(argument: Plain): Promise<Plain> {
    const { id, name } = this.#movableGroup(fieldsOf(argument, ['name']))
    await this.#rewrite([id], (group) => ({ ...group, isPinned: undefined }))
    return { id, name }
  }

  async #leadFrom(argument: Plain): Promise<Plain> {
    const fields = fieldsOf(argument, ['name', 'region'])
    const { id, name } = this.#movableGroup(fields)
    this.#assertAllowed(name, 'leadFrom')
    const { region: given = null } = fields
    const region = given === null ? undefined : checkRegion('region', given)
    const regions = [...new Set(this.places().flatMap((place) => place.region ?? []))]
    if (region !== undefined && !regions.includes(region))
      throw invalidArgument(
        'region',
        region,
        `the region of a member: ${regions.join(', ') || 'none has one'}`,
      )
    await this.leadFrom([id], region)
    return { id, name, region }
  }

  #movableGroup(fields: Fields): GroupDescriptor {
    const name = requiredText(fields, 'name')
    if (name === ownGroupName)
      throw conflict(`every member has a replica of group ${name}, so its placement cannot be changed`)
    return this.#options.groups.require(name)
  }

  #checkMove({ name, members, former, replicas }: GroupDescriptor, nodes: readonly NodeId[]): void {
    const places = this.places()
    const ids = places.map(({ id }) => id)
    const count = Math.min(replicas, ids.length)
    const areMembers = Array.isArray(nodes) && nodes.every((id) => ids.includes(id))
    if (!areMembers || nodes.length !== count || new Set(nodes).size !== count)
      throw invalidArgument('nodes', nodes, `${count} distinct ids among the members ${ids.join(', ')}`)
    for (const { id, isAvailable } of places) {
      if (!nodes.includes(id) || members.includes(id)) continue
      if (!isAvailable) throw conflict(`node ${id} does not answer`)
      if (former.includes(id))
        throw conflict(`node ${id} is still removing its replica of ${name}: try again`)
    }
  }

  /** Updates descriptors atomically, and starts over if one was changed concurrently. */
  async #rewrite(
    ids: readonly GroupId[],
    change: (group: GroupDescriptor) => GroupDescriptor,
  ): Promise<void> {
    const { system } = this.#options
    for (let attempt = 0; attempt < writeAttempts; attempt++) {
      const changes = ids.map((id) => {
        const entry = system.get<GroupDescriptor>(groupKeys.descriptor(id))
        if (entry === undefined) throw refusal('not-found', `there is no group ${id}`)
        return { ...entry, value: change(entry.value) }
      })
      if (await system.change(changes)) return
    }
    throw contended('groups')
  }

  /** Handles a group leader's report of its current voters. The descriptor keeps them in `placed`. */
  async #recordVoters(argument: Plain): Promise<Plain> {
    const fields = fieldsOf(argument, ['id', 'voters', 'revision'])
    const voters = (fields['voters'] as readonly NodeId[]).map(Number)
    return this.#applyReport(fields, (group) => ({ ...group, placed: voters }))
  }

  /** Handles a request for a new in-sync set. Of all requests based on one revision, the first wins. */
  async #recordInSync(argument: Plain): Promise<Plain> {
    const fields = fieldsOf(argument, ['id', 'epoch', 'inSync', 'revision'])
    const sync: SyncSet = {
      epoch: requiredWhole(fields, 'epoch'),
      inSync: (fields['inSync'] as readonly NodeId[]).map(Number),
    }
    return this.#applyReport(fields, (group) => ({ ...group, sync }))
  }

  /** Handles a member's report that it has removed its replica. */
  async #recordRemoval(argument: Plain): Promise<Plain> {
    const fields = fieldsOf(argument, ['id', 'node', 'revision'])
    const node = requiredWhole(fields, 'node')
    return this.#applyReport(fields, (group) => released(group, node))
  }

  /** Applies a report, unless it is based on an older descriptor. The placement may have changed since. */
  async #applyReport(fields: Fields, change: (group: GroupDescriptor) => GroupDescriptor): Promise<Plain> {
    const { system, membership } = this.#options
    const entry = system.get<GroupDescriptor>(groupKeys.descriptor(requiredWhole(fields, 'id')))
    if (entry === undefined || entry.modRevision !== requiredWhole(fields, 'revision')) return null
    await system.change([{ key: entry.key, value: change(entry.value), modRevision: entry.modRevision }])
    membership.wake()
    return null
  }
}

/** Validates the protocol of a group that an operator creates. Leaderless protocols need their own data model. */
function replicationFrom(fields: Fields, replicas: number): Pick<NewGroups, 'protocol' | 'minInSync'> {
  const protocol = fields['protocol'] ?? 'raft'
  const minInSync = optionalWhole(fields, 'minInSync')
  if (isConsensusProtocol(protocol)) {
    if (!canMove(protocol)) {
      const problem = `a named group cannot run ${protocol}: groups move between members, and ${protocol} lacks the capability 'reconfiguration'`
      throw refusal('missing-guarantee', problem, { protocol, capability: 'reconfiguration' })
    }
    if (minInSync === undefined) return namedProtocol(protocol)
    throw invalidArgument('minInSync', minInSync, "used with the protocol 'primary-backup' or 'chain'")
  }
  if (!isSyncProtocol(protocol)) {
    const allowed = [...consensusProtocols.filter(canMove), ...syncProtocols]
    throw invalidArgument('protocol', protocol, `one of ${allowed.join(', ')}`)
  }
  if (minInSync !== undefined && minInSync > replicas)
    throw invalidArgument('minInSync', minInSync, `a whole number from 1 to the ${replicas} replicas`)
  return { protocol, minInSync }
}
