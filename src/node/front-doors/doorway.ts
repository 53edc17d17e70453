import type { Socket } from 'node:net'
import type { CallerOrigin, Credentials } from '../../access/access-control.ts'
import { node as nodeRef, type PrincipalRef } from '../../access/principal.ts'
import type { Store } from '../../contracts/store.ts'
import type { World } from '../../contracts/world.ts'
import type { NodeSpeaker } from '../../engines/cluster/client/endpoint-pool.ts'
import type { ClusterNode } from '../../engines/cluster/cluster-node.ts'
import { openClusterStore } from '../../engines/cluster/cluster-store.ts'
import { openShardedStore } from '../../shards/open-sharded-store.ts'
import { CallerStores } from '../http/access/caller-stores.ts'
import { DoorListener } from './door-listener.ts'

/** A server of another system's protocol on a node. */
export interface FrontDoor {
  /** `host:port`, as bound. */
  readonly address: string
  /** Ends its connections so that clients move to another node, and keep their sessions and leases. Idempotent. */
  close(): Promise<void>
}

export interface DoorwayOptions {
  readonly world: World
  readonly node: ClusterNode
  readonly clusterId: string
}

/** The default store as one caller may use it. */
export interface CallerStore {
  readonly store: Store
  /** Idempotent. */
  release(): void
}

/** What the front doors of a node share: how callers connect, who they are, and the store in their name. */
export class Doorway {
  readonly world: World
  readonly node: ClusterNode
  readonly clusterId: string
  /** With the rights of the node: only for what a door keeps for itself. */
  readonly own: Store
  readonly #stores: CallerStores

  constructor({ world, node, clusterId }: DoorwayOptions) {
    this.world = world
    this.node = node
    this.clusterId = clusterId
    const others = node.members.map(({ address }) => address).filter((address) => address !== node.address)
    const place = { endpoints: [node.address, ...others], clusterId, region: node.location.region }
    const credentials = (): Credentials => ({ nodeKey: node.access.nodeKey })
    const open = (speaker: NodeSpeaker): Store => openClusterStore(world, { ...place, node: speaker })
    const openSharded = (speaker: NodeSpeaker, name: string): Promise<Store> =>
      openShardedStore(world, { ...place, node: speaker, shards: { name }, mustExist: true })
    this.own = open({ principal: nodeRef, credentials })
    this.#stores = new CallerStores({ world, open, openSharded, credentials })
  }

  /** `accept` gets each connection once it is secured. Rejects with `unavailable` when the address is taken. */
  listen(
    address: string,
    accept: (socket: Socket, origin: CallerOrigin) => void,
    options: { readonly alpn?: string } = {},
  ): Promise<DoorListener> {
    return DoorListener.start({ address, accept, ...options })
  }

  /** Rejects with `unauthenticated`, `permission-denied`, `overloaded` or `unavailable`. */
  signIn(credentials: Credentials, origin: CallerOrigin): Promise<PrincipalRef> {
    return this.node.access.authenticate(credentials, origin)
  }

  /** The nodes check each of its calls against the caller's rights. Throws `overloaded`. */
  take(principal: PrincipalRef): CallerStore {
    return this.#stores.take(principal)
  }

  async close(): Promise<void> {
    await Promise.all([this.own.close(), this.#stores.close()])
  }
}
