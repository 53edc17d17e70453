import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { NodeStorage } from '../../../cluster/storage/node-storage.ts'
import type { StoreHost } from '../../../cluster/store/store-host.ts'
import { HeldBlocks } from './held-blocks.ts'
import type { EndpointPool } from '../../../cluster/client/endpoint-pool.ts'
import type { AddressBook } from '../../../cluster/members/address-book.ts'
import type { Membership } from '../../../cluster/members/membership.ts'
import { fieldsOf } from '../../../cluster/operating/call-fields.ts'
import {
  itself,
  type OperatorCall,
  type OperatorCalls,
  type Plain,
} from '../../../cluster/operating/operator-calls.ts'
import type { SystemStore } from '../../../cluster/node/system-store.ts'
import { BlockCatalog } from './block-catalog.ts'
import { BlockKeeper } from './block-keeper.ts'
import { BlockLink, type NodeSpace } from '../adapters/cluster/block-link.ts'
import { blobKeys, contentIdForm, type Piece } from './block-record.ts'
import { BlockServer } from './block-server.ts'
import type { BlockMember } from './node-heartbeats.ts'
import { PieceFiles } from './piece-files.ts'
import { PieceUpkeep } from './piece-upkeep.ts'

export interface BlockDutiesOptions {
  readonly world: World
  readonly self: number
  /** The node's folder. */
  readonly directory: string
  readonly storage: Pick<NodeStorage, 'lookAtSpace'>
  /** What its log wants free. */
  readonly spaceLowBytes: number
  /** Group 1 on this node. */
  readonly host: StoreHost
  readonly system: SystemStore
  readonly book: AddressBook
  readonly membership: Membership
  readonly operators: OperatorCalls
  isConnected(peer: number): boolean
  /** Connections to the other nodes, in this node's name. */
  openPool(): EndpointPool
}

/** The first version of the messages between nodes whose speakers hold blocks. */
const blocksVersion = 4
/** Blocks leave so many of their own size free beyond what the log needs, for those that are under way. */
const blocksReserved = 4

/** All that a node does for blobs: it holds and checks pieces, and repairs blocks while it leads group 1. */
export class BlockDuties {
  readonly server: BlockServer
  readonly keeper: BlockKeeper
  readonly #options: BlockDutiesOptions
  readonly #catalog: BlockCatalog
  readonly #files: PieceFiles
  readonly #upkeep: PieceUpkeep
  #link: BlockLink | undefined
  #isClosed = false
  #damaged = 0

  constructor(options: BlockDutiesOptions) {
    const { world, self, host, membership, operators, isConnected } = options
    this.#options = options
    const catalog = (this.#catalog = new BlockCatalog(host))
    const files = (this.#files = new PieceFiles(world, options.directory))
    const shared = { ...options, catalog, files, link: () => this.#openLink() }
    const upkeep = (this.#upkeep = new PieceUpkeep({
      ...shared,
      reportDamaged: async (block, piece) => {
        await operators.call(['blocks.damaged', { block, piece }], itself)
        this.#damaged++
      },
    }))
    this.server = new BlockServer({
      ...shared,
      upkeep,
      holders: () =>
        this.#members()
          .filter(({ isLeaving }) => !isLeaving)
          .map((member) => ({ ...member, isConnected: member.id === self || isConnected(member.id) })),
      space: () => this.#space(),
      assertAllHoldBlocks: () => membership.assertAllSpeak(blocksVersion),
    })
    this.keeper = new BlockKeeper({
      ...shared,
      isLeading: () => host.group.isLeaderReady,
      members: () => this.#members(),
    })
  }

  /** For the leader of group 1. */
  get calls(): Readonly<Record<string, OperatorCall>> {
    return {
      'blocks.status': async () => JSON.stringify(await this.keeper.status()),
      'blocks.configure': async (settings) => ({ ...(await this.keeper.configure(settings)) }),
      'blocks.hold': async (argument) => {
        const { id, isHeld } = fieldsOf(argument, ['id', 'isHeld'])
        if (typeof id !== 'string' || !contentIdForm.test(id))
          throw invalidArgument('id', id, '24 hex digits')
        await this.#options.system.change([{ key: blobKeys.hold(id), value: isHeld === true || undefined }])
        return null
      },
      'blocks.damaged': async (argument: Plain) => {
        const { block, piece } = argument as unknown as { readonly block: string; readonly piece: Piece }
        await this.keeper.markDamaged(block, piece)
        return null
      },
    }
  }

  /** For the node's metrics. */
  get gauges() {
    return { ...this.#files.traffic, damaged: this.#damaged, status: this.keeper.lastStatus() }
  }

  forBackup(): HeldBlocks {
    return new HeldBlocks({ ...this.#options, catalog: this.#catalog, link: () => this.#openLink() })
  }

  tick(): void {
    this.#upkeep.tick()
    this.keeper.tick()
  }

  async close(): Promise<void> {
    this.#upkeep.close()
    this.#isClosed = true
    this.#link?.close()
    await this.#files.close()
  }

  #openLink(): BlockLink {
    const { world, book, openPool } = this.#options
    if (this.#isClosed) throw refusal('closed', 'the node is closing')
    return (this.#link ??= new BlockLink(world, openPool(), (node) => book.addressOf(node)))
  }

  /** The voters: a learner may never become one. */
  #members(): BlockMember[] {
    const { membership, book } = this.#options
    const { voters, outgoingVoters = [] } = membership.configuration
    return [...new Set([...voters, ...outgoingVoters])].map((id) => ({
      id,
      address: book.addressOf(id) ?? '',
      isLeaving: membership.entry(id)?.value.state === 'leaving',
      ...membership.placeOf(id),
    }))
  }

  async #space(): Promise<NodeSpace> {
    const { freeBytes = null, isLow } = await this.#options.storage.lookAtSpace()
    const reserved = this.#options.spaceLowBytes + blocksReserved * this.#catalog.settings.blockBytes
    return { freeBytes, isFull: isLow || (freeBytes !== null && freeBytes < reserved) }
  }
}
