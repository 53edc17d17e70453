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
 * Opens clients of the cluster for the parts of a node. They reach their own node within the process, and the others over the network. Either way a
 * call passes the same session as any client's, with its checks and its retries.
 */
export class NodeStores {
  readonly #options: NodeStoresOptions
  readonly #adapters: EngineAdapters
  readonly #world: World

  constructor(options: NodeStoresOptions, adapters: EngineAdapters) {
    this.#adapters = adapters
    this.#options = options
    this.#world = { ...options.world, network: shortCut(options.world.network, options.node) }
  }

  /** What the node shows to another. */
  readonly credentials = (): Credentials => ({ nodeKey: this.#options.node.access.nodeKey })

  /** With the rights of the node. The caller closes it. */
  openOwn(): ClusterStore {
    return this.#open({ principal: nodeRef, credentials: this.credentials })
  }

  /** The caller closes them. */
  forCallers(): CallerStores {
    return new CallerStores({
      world: this.#options.world,
      credentials: this.credentials,
      open: (speaker) => this.#open(speaker),
      openSharded: ({ principal }, name) => this.openSharded(principal, name),
    })
  }

  /** A sharded store that exists, with a caller's rights. The caller closes it. */
  openSharded(principal: PrincipalRef, name: string): Promise<Store> {
    const options = this.#as({ principal, credentials: this.credentials })
    return openExistingShards(this.#world, options, name, this.#adapters)
  }

  #open(speaker: NodeSpeaker): ClusterStore {
    return connectCluster(this.#world, this.#as(speaker), this.#adapters)
  }

  #as(speaker: NodeSpeaker): ClusterStoreOptions {
    const { node, clusterId } = this.#options
    const address = node.advertised
    const endpoints = [address, ...node.members.map((member) => member.address)]
    return { endpoints, clusterId, region: node.location.region, node: { ...speaker, address } }
  }
}

function shortCut(network: Network, node: ClusterNode): Network {
  // It proves as much as the network would, so this node treats the caller as the others do.
  const isSecured = network instanceof NodeNetwork && network.isSecured
  const line = new InProcessLine(
    node.address,
    isSecured ? { kind: 'secret', name: 'node', isNode: true } : undefined,
  )
  return {
    listen: (address, accept) => network.listen(address, accept),
    connect: async (address, options) => {
      const isOwn = options?.as === 'node' && (address === node.address || address === node.advertised)
      if (!isOwn) return await network.connect(address, options)
      if (node.isClosing) throw refusal('unavailable', `${address}: this node is closing`)
      return line.connect((connection) => node.accept(connection))
    },
  }
}
