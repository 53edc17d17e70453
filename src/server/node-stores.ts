import type { Credentials } from '../cluster/access/access-control.ts'
import { node as nodeRef, type PrincipalRef } from '../cluster/access/principal.ts'
import { refusal } from '../core/contracts/errors.ts'
import type { Store } from '../core/contracts/store.ts'
import type { Network, World } from '../core/contracts/world.ts'
import type { NodeSpeaker } from '../cluster/client/endpoint-pool.ts'
import type { ClusterNode } from '../cluster/node/cluster-node.ts'
import {
  type ClusterStore,
  type ClusterStoreOptions,
  connectCluster,
  openExistingShards,
} from '../engines/cluster/cluster-store.ts'
import { InProcessLine } from '../world/in-process-connection.ts'
import { NodeNetwork } from '../world/network.ts'
import { CallerStores } from './http/access/caller-stores.ts'
import type { EngineAdapters } from '../engines/engine-adapters.ts'

export interface NodeStoresOptions {
  readonly world: World
  readonly node: ClusterNode
  readonly clusterId: string
}

/**
 * Opens cluster clients for the services of a node. They reach their own node in-process, and the others over the
 * network. Either way, a call goes through a session like any client's, with its checks and retries.
 */
export class NodeStores {
  readonly #options: NodeStoresOptions
  readonly #adapters: EngineAdapters
  readonly #world: World

  constructor(options: NodeStoresOptions, adapters: EngineAdapters) {
    this.#adapters = adapters
    this.#options = options
    this.#world = { ...options.world, network: withInProcessRoute(options.world.network, options.node) }
  }

  /** This node's credentials for calls to the others. */
  readonly credentials = (): Credentials => ({ nodeKey: this.#options.node.access.nodeKey })

  /** Opens a client with the node's own permissions. The caller closes it. */
  openOwn(): ClusterStore {
    return this.#open({ principal: nodeRef, credentials: this.credentials })
  }

  /** Returns a pool of clients that act in the names of this node's callers. Close it when done. */
  forCallers(): CallerStores {
    return new CallerStores({
      world: this.#options.world,
      credentials: this.credentials,
      open: (speaker) => this.#open(speaker),
      openSharded: ({ principal }, name) => this.openSharded(principal, name),
    })
  }

  /** Opens an existing sharded store with the permissions of `principal`. Close it when done. */
  openSharded(principal: PrincipalRef, name: string): Promise<Store> {
    const options = this.#optionsFor({ principal, credentials: this.credentials })
    return openExistingShards(this.#world, options, name, this.#adapters)
  }

  #open(speaker: NodeSpeaker): ClusterStore {
    return connectCluster(this.#world, this.#optionsFor(speaker), this.#adapters)
  }

  #optionsFor(speaker: NodeSpeaker): ClusterStoreOptions {
    const { node, clusterId } = this.#options
    const address = node.advertised
    const endpoints = [address, ...node.members.map((member) => member.address)]
    return { endpoints, clusterId, region: node.location.region, node: { ...speaker, address } }
  }
}

function withInProcessRoute(network: Network, node: ClusterNode): Network {
  // The in-process connection proves the same identity as the network would, so all nodes treat the caller alike.
  const isSecured = network instanceof NodeNetwork && network.isSecured
  const inProcess = new InProcessLine(
    node.address,
    isSecured ? { kind: 'secret', name: 'node', isNode: true } : undefined,
  )
  return {
    listen: (address, accept) => network.listen(address, accept),
    connect: async (address, options) => {
      const isOwn = options?.as === 'node' && (address === node.address || address === node.advertised)
      if (!isOwn) return await network.connect(address, options)
      if (node.isClosing) throw refusal('unavailable', `${address}: this node is closing`)
      return inProcess.connect((connection) => node.accept(connection))
    },
  }
}
