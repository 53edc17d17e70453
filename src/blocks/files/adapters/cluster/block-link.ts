import { AlthingError, asAlthingError, refusal } from '../../../../core/contracts/errors.ts'
import { type BlobFence, blobLimits } from '../../../../core/contracts/blobs.ts'
import type { NodeLocation } from '../../../../core/contracts/location.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'
import type { World } from '../../../../core/contracts/world.ts'
import { withDeadline } from '../../../../cluster/store/deadline.ts'
import { callCluster } from '../../../../cluster/client/call.ts'
import type { EndpointPool } from '../../../../cluster/client/endpoint-pool.ts'
import type { Plain } from '../../../../cluster/operating/operator-calls.ts'
import { methods } from '../../../../cluster/client/protocol.ts'
import type { RpcConnection } from '../../../../cluster/client/rpc-connection.ts'
import type { BlockRecord } from '../../server/block-record.ts'
import { closedBlobs } from '../blob-calls.ts'

/** The number of the `blocks` method in the client protocol. See {@link BlockRequest} for its bodies. */
export const blockMethod = 16

// A request to a node's block storage. Blobs are stored in blocks, and a block in pieces: whole replicas, or
// erasure-coded parts. The keeper is the leader's service that repairs blocks.
export type BlockRequest =
  /** Asks where to store a new block. The reply is a {@link Placement}. */
  | { readonly verb: 'place'; readonly without: readonly number[] }
  /**
   * Chunks from number `first` on, to store and forward to the nodes `next`. The last request has `size`, and syncs.
   */
  | {
      readonly verb: 'write'
      readonly block: string
      readonly generation: number
      readonly first: number
      readonly framed: Uint8Array
      readonly size: number | null
      readonly next: readonly number[]
      readonly fence: BlobFence | null
    }
  /** The reply has `bytes` bytes from chunk `first` on, with their checksums. */
  | { readonly verb: 'read'; readonly file: string; readonly first: number; readonly bytes: number }
  /** From the keeper: the node builds this piece from the block's other pieces. */
  | {
      readonly verb: 'fetch'
      readonly record: BlockRecord
      readonly index: number
      readonly generation: number
    }
  /** From the keeper. The reply is a {@link NodeSpace}. */
  | { readonly verb: 'space' }
  | { readonly verb: 'scrub' }
  /** The reply is a list of {@link BlockHolder}. */
  | { readonly verb: 'holders' }

/** A member of the cluster that is not leaving, and so can hold blocks. */
export interface BlockHolder extends NodeLocation {
  readonly id: number
  readonly address: string
  readonly isConnected: boolean
}

export interface Placement {
  /** The nodes to write to, in pipeline order. */
  readonly nodes: readonly number[]
  /** A write to fewer nodes than this must not be acknowledged. */
  readonly nodesMin: number
  readonly blockBytes: number
}

export interface NodeSpace {
  readonly freeBytes: number | null
  readonly isFull: boolean
}

/** The timeout for each node of a pipeline. A hung process is detected sooner, by its connection. */
export const hopTimeoutMs = 15_000
/** For this long after a failure, a node is shunned: it is read last, and gets no new blocks. */
const shunnedMs = 10_000

/** The client for the block storage of a cluster's nodes. It uses dedicated connections. */
export class BlockLink {
  readonly #world: World
  readonly #pool: EndpointPool
  readonly #addressOf: (node: number) => string | undefined
  readonly #failedAtMs = new Map<number, number>()

  /** A node passes its own `addressOf`, since it knows the members better than its connections do. */
  constructor(world: World, pool: EndpointPool, addressOf = (node: number) => pool.addressOf(node)) {
    this.#world = world
    this.#pool = pool
    this.#addressOf = addressOf
  }

  get isClosed(): boolean {
    return this.#pool.isClosed
  }

  /** The nodes that have failed recently. */
  get shunned(): number[] {
    const nowMs = this.#world.clock.monotonicMs()
    return [...this.#failedAtMs].filter(([, atMs]) => nowMs - atMs < shunnedMs).map(([node]) => node)
  }

  /** Ranks nodes for reading: -1 on this machine, else the handshake time. Infinite until connected; asking dials. */
  distanceMs(node: number): number {
    const address = this.#addressOf(node)
    if (address === undefined) return Number.POSITIVE_INFINITY
    return this.#pool.readyAt(address)?.isLocal === true ? -1 : this.#pool.distanceMs(address)
  }

  shun(node: number): void {
    this.#failedAtMs.set(node, this.#world.clock.monotonicMs())
  }

  async addressOf(node: number): Promise<string> {
    // Any node lists all members in its handshake.
    if (this.#addressOf(node) === undefined) await this.#pool.connect()
    const address = this.#addressOf(node)
    if (address === undefined) throw refusal('unavailable', `node ${node} is not a member of the cluster`)
    return address
  }

  /** Sends one request to a node, without retries. A failure names the node at fault in `details.node`. */
  call(
    node: number,
    request: BlockRequest,
    { signal, timeoutMs = hopTimeoutMs }: CallOptions = {},
  ): Promise<unknown> {
    if (this.isClosed) return Promise.reject(closedBlobs())
    const bound = { timeoutMs, outcome: () => 'none' as const }
    const calling = withDeadline(this.#world, { signal }, bound, (settle) => {
      const send = async (): Promise<void> => {
        const address = await this.addressOf(node)
        const connection = await this.#connection(address)
        connection.request(blockMethod, timeoutMs, 0, request, {
          done: (error, answer) => (error === undefined ? settle.resolve(answer) : settle.reject(error)),
        })
      }
      send().catch(settle.reject)
    })
    return calling.catch((cause: unknown) => {
      throw this.isClosed ? closedBlobs() : blaming(node, cause)
    })
  }

  /** Asks any node where to store a new block. */
  async place(without: readonly number[], options: CallOptions): Promise<Placement> {
    return (await this.#callAny(blockMethod, { verb: 'place', without }, options)) as Placement
  }

  async holders(options: CallOptions): Promise<readonly BlockHolder[]> {
    return (await this.#callAny(blockMethod, { verb: 'holders' }, options)) as BlockHolder[]
  }

  /** Makes an operator call, which must be safe to repeat. */
  operate(name: string, argument: Plain, options: CallOptions = {}): Promise<unknown> {
    return this.#callAny(methods.operate, [name, argument], options)
  }

  close(): void {
    this.#pool.close()
  }

  /**
   * Connects to a node. A lone node may listen on another address than it advertises, so any connection serves then.
   */
  async #connection(address: string): Promise<RpcConnection> {
    const pool = this.#pool
    const direct = pool.readyAt(address)
    if (direct !== undefined) return direct
    const any = pool.ready() ?? (await pool.connect())
    return pool.isAlone ? any : (pool.readyAt(address) ?? (await pool.connectTo(address)))
  }

  #callAny(method: number, body: unknown, options: CallOptions): Promise<unknown> {
    const { timeoutMs = blobLimits.timeoutMsDefault } = options
    const decode = (answer: unknown): unknown => answer
    return callCluster(this.#world, this.#pool, {
      method,
      body,
      isMutation: false,
      decode,
      options,
      timeoutMs,
    })
  }
}

// Names the node at fault in an error. A node that is closing or has failed counts as `unavailable`. The outcome is
// `none`, since storing a piece does not yet change any blob.
function blaming(node: number, cause: unknown): AlthingError {
  const { code, message, details } = asAlthingError(cause)
  if (details?.['node'] !== undefined) return cause as AlthingError
  const isAway = ['closed', 'node-failed', 'not-member', 'disk-failed'].includes(code)
  return new AlthingError(isAway ? 'unavailable' : code, `node ${node}: ${message}`, {
    outcome: 'none',
    details: { ...details, node },
    cause,
  })
}
