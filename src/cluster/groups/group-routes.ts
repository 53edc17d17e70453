import type { Credentials } from '../access/access-control.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { GroupId } from '../replication/group-id.ts'
import type { NodeId } from '../replication/replicated-group.ts'
import type { Member } from '../transport/peer-transport.ts'
import type { GroupCopy } from '../store/group-copy.ts'
import { LeaderLink } from '../serving/leader-link.ts'
import type { AddressBook } from '../members/address-book.ts'
import { ownGroupName } from './group-descriptor.ts'
import type { KnownGroups } from './known-groups.ts'
import { ownGroup } from './group-host.ts'

/** Routes the requests of a client connection to one group. */
export interface GroupRoute {
  /** Returns the group's id, or `undefined` if it does not exist. */
  id(): GroupId | undefined
  /**
   * Returns this node's replica. Throws `not-found` if the group does not exist, or `unavailable` with
   * `details.members` if only other nodes host it.
   */
  copy(): GroupCopy
  /** Returns the members that host the group. */
  members(): readonly Member[]
  /** Returns a version number that increases with each membership change. */
  membersVersion(): number
  /** Returns the known leader, the preferred leader if this node has no replica, or 0 if neither is known. */
  leader(): NodeId
  readonly link: LeaderLink
}

export interface GroupRoutesOptions {
  readonly world: World
  readonly clusterId: string
  readonly copies: ReadonlyMap<GroupId, GroupCopy>
  readonly groups: KnownGroups
  readonly book: AddressBook
  /** This node's region. */
  readonly region?: string
  /** The credentials with which this node authenticates to other nodes. */
  credentials(): Credentials
}

/** Finds the route for a client's group: this node's replica, or else the members and the leader to send it to. */
export class GroupRoutes {
  readonly #options: GroupRoutesOptions
  readonly #defaultRoute: GroupRoute
  readonly #named = new Map<string, GroupRoute>()

  constructor(options: GroupRoutesOptions) {
    this.#options = options
    const { copies, book } = options
    this.#defaultRoute = {
      id: () => ownGroup,
      copy: () => copies.get(ownGroup) ?? notStarted(),
      members: () => book.members,
      membersVersion: () => this.#configurationIndex,
      leader: () => copies.get(ownGroup)?.group.leader ?? 0,
      link: this.#linkTo(undefined),
    }
  }

  get own(): GroupRoute {
    return this.#defaultRoute
  }

  /** The route to a group, or to the default store if no name is given. `undefined` if the group is unknown. */
  find(name: string | undefined): GroupRoute | undefined {
    if (name === undefined || name === ownGroupName) return this.#defaultRoute
    const cached = this.#named.get(name)
    if (cached !== undefined) return cached
    if (this.#options.groups.named(name) === undefined) return undefined
    const route = this.#createRoute(name)
    this.#named.set(name, route)
    return route
  }

  /** Drops the routes of groups that no longer exist, and returns them. */
  prune(): GroupRoute[] {
    const gone = [...this.#named].filter(([, group]) => group.id() === undefined)
    for (const [name, { link }] of gone) {
      link.close()
      this.#named.delete(name)
    }
    return gone.map(([, group]) => group)
  }

  close(): void {
    this.#defaultRoute.link.close()
    for (const { link } of this.#named.values()) link.close()
  }

  get #configurationIndex(): number {
    return this.#options.copies.get(ownGroup)?.group.status().configurationIndex ?? 0
  }

  #createRoute(name: string): GroupRoute {
    const { copies, groups, book } = this.#options
    const members = (): Member[] =>
      (groups.named(name)?.members ?? []).flatMap((id) => {
        const address = book.addressOf(id)
        return address === undefined ? [] : [{ id, address }]
      })
    return {
      id: () => groups.named(name)?.id,
      members,
      // Both terms only grow: one with the replicas' placement, the other with the members' addresses.
      membersVersion: () => groups.revisionOf(name) + this.#configurationIndex,
      copy: () => copies.get(groups.require(name).id) ?? throwHostedElsewhere(name, members()),
      leader: () => {
        const group = groups.named(name)
        if (group === undefined) return 0
        return copies.get(group.id)?.group.leader ?? group.members[0] ?? 0
      },
      link: this.#linkTo(name),
    }
  }

  #linkTo(group: string | undefined): LeaderLink {
    const { world, clusterId, book, credentials, region } = this.#options
    const addressOf = (id: NodeId): string | undefined => book.addressOf(id)
    return new LeaderLink(world, { clusterId, addressOf, credentials, group, region })
  }
}

function throwHostedElsewhere(name: string, members: readonly Member[]): never {
  const addresses = members.map(({ address }) => address)
  throw refusal('unavailable', `this node has no replica of group ${name}; ask ${addresses.join(', ')}`, {
    members: addresses,
  })
}

function notStarted(): never {
  throw refusal('unavailable', 'the node has not started yet')
}
