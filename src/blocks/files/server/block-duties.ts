import { invalidArgument, refusal, asAlthingError } from '../../../core/contracts/errors.ts'
import { fieldsOf } from '../../../cluster/operating/call-fields.ts'
import { itself, type OperatorCall, type Plain } from '../../../cluster/operating/operator-calls.ts'
import { BlockCatalog } from './block-catalog.ts'
import { BlockKeeper } from './block-keeper.ts'
import { BlockLink, type NodeSpace, blockMethod } from '../adapters/cluster/block-link.ts'
import { blobKeys, contentIdForm, type Piece } from './block-record.ts'
import { BlockServer, permissionFor } from './block-server.ts'
import type { BlockMember } from './node-heartbeats.ts'
import { PieceFiles } from './piece-files.ts'
import { PieceUpkeep } from './piece-upkeep.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { needRange } from '../../../cluster/access/requirements.ts'
import type { ClusterParts, NodeDuty } from '../../../cluster/node/node-plugin.ts'
import type { OperationsStatus, BlobGauges } from '../../../cluster/operating/operations-status.ts'
import type { ServedSession } from '../../../cluster/serving/client-session.ts'
import type { OwnedRequest } from '../../../cluster/serving/session-access.ts'
import type { BackupSource } from '../../../cluster/backup/backup-source.ts'
import { blockSource } from './held-blocks.ts'

/** Free space for this many blocks is kept beyond the log's reserve, for the writes in flight. */
const blocksReserved = 4

// A node's part in blob storage. Blobs are stored in blocks, and a block in pieces (replicas or erasure-coded parts).
// `server` stores and reads this node's pieces, `#upkeep` verifies them, and `keeper` repairs blocks on the leader.
export class BlockDuties implements NodeDuty {
  readonly method = blockMethod
  readonly server: BlockServer
  readonly keeper: BlockKeeper
  readonly #options: ClusterParts
  readonly #catalog: BlockCatalog
  readonly #files: PieceFiles
  readonly #upkeep: PieceUpkeep
  #link: BlockLink | undefined
  #isClosed = false
  #damaged = 0

  constructor(options: ClusterParts) {
    const { world, self, host, operators, isConnected } = options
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
    })
    this.keeper = new BlockKeeper({
      ...shared,
      isLeading: () => host.group.isLeaderReady,
      members: () => this.#members(),
    })
  }

  /** Serves block requests even while the node drains, since it still has its blocks. */
  serve({ id, body, ref }: OwnedRequest, { access, gate, replies, region }: ServedSession): void {
    const check = (): void => {
      const permission = permissionFor(body)
      // Access to blocks needs the permission on the keys that list them.
      if (permission !== 'admin')
        access.authorize(ref, `blocks.${permission}`, (principal) =>
          needRange(principal.rightsIn(undefined), permission, prefixRange(blobKeys.block(''))),
        )
      else if (ref[0] !== 'node') access.authorizeOperator(ref, 'blocks')
    }
    gate.whenAllowed(id, check, () => {
      this.server.serve(body, { remoteAddress: access.remoteAddress, region }).then(
        (answer) => replies.reply(id, undefined, () => answer),
        (error: unknown) => replies.fail(id, asAlthingError(error)),
      )
    })
  }

  readonly needs: NodeDuty['needs'] = (member, answering) => this.keeper.needs(member, answering)

  status(): Partial<OperationsStatus> | undefined {
    const blocks = this.keeper.lastHealth()
    return blocks && { blocks }
  }

  get leaderCalls(): Readonly<Record<string, OperatorCall>> {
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
  get gauges(): BlobGauges {
    return { ...this.#files.traffic, damaged: this.#damaged, status: this.keeper.lastStatus() }
  }

  forBackup(): BackupSource {
    return blockSource({ ...this.#options, catalog: this.#catalog, link: () => this.#openLink() })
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
    if (this.#isClosed) throw refusal('closed', 'the node is shutting down; retry on another node')
    return (this.#link ??= new BlockLink(world, openPool(), (node) => book.addressOf(node)))
  }

  /** The members that may hold blocks. Learners are left out, since they may never become voters. */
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
