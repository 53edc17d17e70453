import { checkFence } from '../../../core/contracts/blob-arguments.ts'
import type { BlobFence } from '../../../core/contracts/blobs.ts'
import { hostOf } from '../../../core/contracts/address.ts'
import { asAlthingError, isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { World } from '../../../core/contracts/world.ts'
import { staleFence } from '../blob-rules.ts'
import { ChunkFramer, checkedChunks, chunkBytes, chunksIn } from '../adapters/checked-chunks.ts'
import { readAhead } from '../adapters/read-ahead.ts'
import { isWhole, malformed } from '../../../cluster/client/protocol.ts'
import { type BlockCatalog, isBlockRecord } from './block-catalog.ts'
import {
  type BlockHolder,
  type BlockLink,
  type BlockRequest,
  hopTimeoutMs,
  type NodeSpace,
  type Placement,
} from '../adapters/cluster/block-link.ts'
import { BlockReader, windowChunks } from '../adapters/cluster/block-reader.ts'
import {
  allPieces,
  blobKeys,
  blockIdForm,
  fileName,
  parseFileName,
  pieceBytes,
  pieceName,
  whole,
} from './block-record.ts'
import type { PieceFiles } from './piece-files.ts'
import type { PieceUpkeep } from './piece-upkeep.ts'
import { placeBlock } from './place-blocks.ts'

export interface BlockServerOptions {
  readonly world: World
  readonly self: number
  readonly catalog: BlockCatalog
  readonly files: PieceFiles
  readonly upkeep: PieceUpkeep
  link(): BlockLink
  holders(): readonly BlockHolder[]
  space(): Promise<NodeSpace>
}

export interface BlockCaller {
  readonly remoteAddress: string
  readonly region: string | undefined
}

type RequestOf<Verb> = Extract<BlockRequest, { verb: Verb }>

const maxBlockChunks = 1_024

/** The permission that a request needs. The body has not been validated yet. */
export function permissionFor(body: unknown): 'read' | 'write' | 'admin' {
  const verb = (body as Partial<BlockRequest> | null)?.verb
  if (verb === 'read' || verb === 'holders') return 'read'
  return verb === 'write' || verb === 'place' ? 'write' : 'admin'
}

// Serves a node's `blocks` method. Blobs are stored in blocks, and a block in pieces: whole replicas, or
// erasure-coded parts. Each piece is one file on one node. `block-link.ts` describes the requests.
export class BlockServer {
  readonly #options: BlockServerOptions

  constructor(options: BlockServerOptions) {
    this.#options = options
  }

  async serve(body: unknown, caller: BlockCaller): Promise<unknown> {
    const request = (body ?? {}) as BlockRequest
    switch (request.verb) {
      case 'place':
        return this.#place(request, caller)
      case 'write':
        return await this.#write(request)
      case 'read':
        return await this.#read(request)
      case 'fetch':
        return await this.#fetch(request)
      case 'holders':
        return this.#options.holders()
      case 'space':
        return await this.#options.space()
      case 'scrub':
        return await this.#options.upkeep.scrubNow()
      default:
        throw malformed('block storage request')
    }
  }

  /** Chooses the nodes for a new block, starting near the writer. A write needs two, if the cluster has them. */
  #place({ without }: RequestOf<'place'>, { remoteAddress, region }: BlockCaller): Placement {
    const { holders, catalog, world } = this.#options
    if (!Array.isArray(without)) throw malformed('block storage request')
    const { replicas, blockBytes } = catalog.settings
    const all = holders()
    const usable = all.filter(({ id, isConnected }) => isConnected && !without.includes(id))
    const onHost = usable.filter(({ address }) => hostOf(address) === hostOf(remoteAddress))
    const near =
      onHost.length > 0 ? onHost : usable.filter((node) => region !== undefined && node.region === region)
    const nodes = placeBlock(usable, near, replicas, world.random).map(({ id }) => id)
    return { nodes, nodesMin: Math.max(1, Math.min(2, replicas, all.length)), blockBytes }
  }

  /** Stores chunks of a replica, and forwards them to the pipeline's next node. A `size` marks the last request. */
  async #write(request: RequestOf<'write'>): Promise<null> {
    const { files, link } = this.#options
    const { block, generation, first, framed, size, next, fence } = request
    const isValid =
      blockIdForm.test(block) && isWhole(generation) && isWhole(first) && first <= maxBlockChunks
    if (!isValid || !(framed instanceof Uint8Array) || !Array.isArray(next) || next.length >= allPieces)
      throw malformed('block')
    const name = fileName(block, { index: whole, generation })
    const store = async (): Promise<void> => {
      await files.write(name, first, framed)
      if (size !== null) await files.seal(name, size)
    }
    try {
      if (fence !== null) this.#assertNotFenced(fence)
      checkedChunks(pieceName(block, whole), first, framed)
      if (first === 0) await this.#assertRoom()
      const [node, ...rest] = next as readonly number[]
      const timeoutMs = hopTimeoutMs * next.length
      await Promise.all([
        store(),
        node === undefined ? undefined : link().call(node, { ...request, next: rest }, { timeoutMs }),
      ])
      return null
    } catch (error) {
      await files.giveUp(name)
      throw error
    }
  }

  /** An early check against this node's replica. The transaction that commits the blob checks the fence again. */
  #assertNotFenced(fence: BlobFence): void {
    checkFence(fence)
    const { name, token } = fence
    const greatest = this.#options.catalog.json(blobKeys.fence(name))
    if (typeof greatest === 'number' && greatest > token) throw staleFence(fence, greatest)
  }

  async #assertRoom(): Promise<void> {
    if ((await this.#options.space()).isFull)
      throw refusal('no-space', "the node's disk has no room for more blocks")
  }

  async #read({ file, first, bytes }: RequestOf<'read'>): Promise<Uint8Array> {
    const { files, upkeep, catalog } = this.#options
    const piece = parseFileName(file)
    if (piece === undefined || !isWhole(first) || !isWhole(bytes) || bytes > windowChunks * chunkBytes)
      throw malformed('block read request')
    try {
      return await files.read(file, pieceName(piece.block, piece.index), first, bytes)
    } catch (error) {
      // Have the piece verified separately, since the caller may only have asked for bytes that it never had.
      const entry = catalog.block(piece.block)
      if (entry !== undefined) upkeep.suspect(entry.record, piece)
      throw isAlthingError(error, 'disk-failed') ? refusal('corrupt', asAlthingError(error).message) : error
    }
  }

  /** Builds a piece on this node from the block's other pieces, for a repair. */
  async #fetch({ record, index, generation }: RequestOf<'fetch'>): Promise<null> {
    const { files, link, self } = this.#options
    if (!isBlockRecord(record) || !isWhole(index + 1) || index >= allPieces || !isWhole(generation))
      throw malformed('piece')
    await this.#assertRoom()
    const name = fileName(record.id, { index, generation })
    if (files.isIncoming(name))
      throw refusal('unavailable', `the file data block ${name} is already being copied to this node`)
    const bytes = pieceBytes(record.size, index)
    const reader = new BlockReader(link(), self)
    const steps = Array.from({ length: Math.ceil(chunksIn(bytes) / windowChunks) }, (_, i) => async () => {
      const framer = new ChunkFramer(pieceName(record.id, index), i * windowChunks, windowChunks * chunkBytes)
      for (const chunk of await reader.read(record, index, i * windowChunks, windowChunks)) framer.add(chunk)
      return { first: i * windowChunks, framed: framer.finish() }
    })
    try {
      await files.write(name, 0, new Uint8Array(0))
      for await (const { first, framed } of readAhead(steps, 3)) await files.write(name, first, framed)
      await files.seal(name, bytes)
      return null
    } finally {
      await files.giveUp(name)
    }
  }
}
