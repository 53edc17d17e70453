import { type AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { SyncSet } from '../../protocols/machine.ts'
import type { Configuration, NodeId } from '../../protocols/raft/types.ts'
import type { GroupId } from '../replication/group-id.ts'
import type { OpenedGroup } from '../storage/node-storage.ts'
import type { PeerTransport } from '../transport/peer-transport.ts'
import { machineOf } from '../replication/machines.ts'
import { openCopy } from '../replication/replicated-group.ts'
import type { GroupCopy, OpenCopy } from '../store/group-copy.ts'
import { StoreHost } from '../store/store-host.ts'
import { type ClusterNodeOptions, machineOptionsOf, storeOptionsOf } from './cluster-node-options.ts'
import type { ClusterProtocol } from './cluster-protocol.ts'
import { storeModel } from '../groups/group-descriptor.ts'
import { ownGroup } from '../groups/group-host.ts'
import type { NodePlugin } from './node-plugin.ts'
import type { GroupObserver } from '../replication/group-shell-options.ts'

/** The parts of the node that its replicas use and notify. */
interface OpeningNode {
  readonly protocol: ClusterProtocol
  readonly transport: PeerTransport
  opened(group: GroupId, replica: GroupCopy): void
  changeView(group: GroupId, revision: number, sync: SyncSet): void
  leaderChanged(group: GroupId, leader: NodeId): void
  /** Called only for the default store. */
  configurationChanged(configuration: Configuration): void
  /** Called only for the default store. */
  configurationCommitted(configuration: Configuration, index: number): void
  failed(error: AlthingError): void
}

/** Opens a group's replica with its data model and protocol, and passes its events to the node and the observers. */
export class CopyOpener {
  readonly #options: ClusterNodeOptions
  readonly #node: OpeningNode
  readonly #models: Readonly<Record<string, OpenCopy>>

  constructor(options: ClusterNodeOptions, plugins: readonly NodePlugin[], node: OpeningNode) {
    this.#options = options
    this.#node = node
    this.#models = {
      [storeModel]: (start) => StoreHost.open(start, storeOptionsOf(options)),
      ...Object.fromEntries(plugins.flatMap(({ models = {} }) => Object.entries(models))),
      ...options.models,
    }
  }

  knowsModel(name: string): boolean {
    return this.#models[name] !== undefined
  }

  async open(id: GroupId, opened: OpenedGroup): Promise<GroupCopy> {
    const { snapshotEntries, snapshotBytes, snapshotAgeMs, keepEntries } = this.#options
    const initial = opened.restored.initialConfiguration
    const { model = storeModel } = initial
    const openModel = this.#models[model]
    if (openModel === undefined) {
      const problem = `group ${id} uses the data model ${model}, which this node does not support`
      throw refusal('incompatible-peer', problem)
    }
    const replication = {
      world: this.#options.world,
      raft: machineOptionsOf(
        this.#options,
        initial,
        id === ownGroup ? this.#node.protocol.keyring : undefined,
      ),
      transport: this.#node.transport.group(id),
      observer: id === ownGroup ? this.#observeDefaultStore() : this.#observe(id),
      changeView: (revision: number, sync: SyncSet) => this.#node.changeView(id, revision, sync),
      snapshotEntries,
      snapshotBytes,
      snapshotAgeMs,
      keepEntries,
      lingerMs: model === storeModel ? this.#options.lingerMs : 0,
      slicesReplay: model === storeModel && ['raft', 'paxos', 'zab'].includes(initial.protocol ?? 'raft'),
    }
    const replica = await openCopy(opened, replication, (start) => openModel(start, id), machineOf)
    this.#node.opened(id, replica)
    return replica
  }

  #observe(
    group: GroupId,
    observer: GroupObserver = this.#options.groupObserver?.(group) ?? {},
  ): GroupObserver {
    return {
      ...observer,
      stateChanged: (status) => {
        const { role, term, leader } = status
        this.#options.world.logger.log('info', 'raft state changed', {
          node: this.#options.id,
          group,
          role,
          term,
          leader,
        })
        this.#node.leaderChanged(group, leader)
        observer.stateChanged?.(status)
      },
      lostData: (peer, matchIndex) => {
        this.#options.world.logger.log(
          'error',
          'a member has lost writes that it had acknowledged: replace it with `althing member replace`',
          { group, member: peer, matchIndex },
        )
        observer.lostData?.(peer, matchIndex)
      },
      failed: (error) => {
        observer.failed?.(error)
        this.#node.failed(error)
      },
    }
  }

  #observeDefaultStore(): GroupObserver {
    const observer = this.#options.observer ?? {}
    return {
      ...this.#observe(ownGroup, observer),
      configurationChanged: (configuration, index) => {
        this.#node.configurationChanged(configuration)
        observer.configurationChanged?.(configuration, index)
      },
      configurationCommitted: (configuration, index) => {
        this.#node.configurationCommitted(configuration, index)
        observer.configurationCommitted?.(configuration, index)
      },
    }
  }
}
