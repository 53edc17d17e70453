import { AlthingError, asAlthingError, refusal } from '../../../../core/contracts/errors.ts'
import type { BlobFence } from '../../../../core/contracts/blobs.ts'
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

/** Its number in the client protocol. Bodies and replies: see {@link BlockRequest}. */
export const blockMethod = 16

/** The body of the method `blocks`. */
export type BlockRequest =
  /** Answered with a {@link Placement} for a new block. */
  | { readonly verb: 'place'; readonly without: readonly number[] }
  /** Checked chunks of a whole copy, which the node stores and hands on to `next`. With `size` they are the last: it answers when the copies are durable. */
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
  /** Answered with so many `bytes` from chunk `first` on, with their sums. */
  | { readonly verb: 'read'; readonly file: string; readonly first: number; readonly bytes: number }
  /** For the keeper: the node makes this piece from the others. */
  | {
      readonly verb: 'fetch'
      readonly record: BlockRecord
      readonly index: number
      readonly generation: number
    }
  /** For the keeper; answered with a {@link NodeSpace}. */
  | { readonly verb: 'space' }
  | { readonly verb: 'scrub' }
  /** Answered with a list of {@link BlockHolder}. */
  | { readonly verb: 'holders' }

/** A member of the cluster that stays. */
export interface BlockHolder extends NodeLocation {
  readonly id: number
  readonly address: string
  readonly isConnected: boolean
}

export interface Placement {
  /** In the order of the pipeline. */
  readonly nodes: readonly number[]
  /** With fewer a write must not be acknowledged. */
  readonly nodesMin: number
  readonly blockBytes: number
}

export interface NodeSpace {
  readonly freeBytes: number | null
  readonly isFull: boolean
}

/** For each node of a pipeline. A process that hangs is noticed sooner, by its connection. */
export const hopTimeoutMs = 15_000
/** A node that has failed is asked last, and given no blocks, for so long. */
const shunnedMs = 10_000

/** The way to the blocks of each node, over connections of their own. */
export class BlockLink {
  readonly #world: World
  readonly #pool: EndpointPool
  readonly #addressOf: (node: number) => string | undefined
  readonly #failedAtMs = new Map<number, number>()

  /** `addressOf`: for a node, which knows the members better than its connections do. */
  constructor(world: World, pool: EndpointPool, addressOf = (node: number) => pool.addressOf(node)) {
    this.#world = world
    this.#pool = pool
    this.#addressOf = addressOf
  }

  get isClosed(): boolean {
    return this.#pool.isClosed
  }

  /** Nodes that have failed lately. */
  get shunned(): number[] {
    const nowMs = this.#world.clock.monotonicMs()
    return [...this.#failedAtMs].filter(([, atMs]) => nowMs - atMs < shunnedMs).map(([node]) => node)
  }

  /** How long the node takes to answer this client's greeting; below zero on this machine; infinite while it is not connected, and it is dialled then. */
  distanceMs(node: number): number {
    const address = this.#addressOf(node)
    if (address === undefined) return Number.POSITIVE_INFINITY
    return this.#pool.readyAt(address)?.isLocal === true ? -1 : this.#pool.distanceMs(address)
  }

  shun(node: number): void {
    this.#failedAtMs.set(node, this.#world.clock.monotonicMs())
  }

  async addressOf(node: number): Promise<string> {
    // Every node tells of all members when it is greeted.
    if (this.#addressOf(node) === undefined) await this.#pool.connect()
    const address = this.#addressOf(node)
    if (address === undefined) throw refusal('unavailable', `node ${node} is not a member of the cluster`)
    return address
  }

  /** One attempt at that node. A failure names the node at fault in `details.node`. */
  call(
    node: number,
    request: BlockRequest,
    { signal, timeoutMs = hopTimeoutMs }: CallOptions = {},
  ): Promise<unknown> {
    if (this.isClosed) return Promise.reject(refusal('closed', 'the blob storage client is closed'))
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
      throw this.isClosed ? refusal('closed', 'the blob storage client is closed') : blaming(node, cause)
    })
  }

  /** At whatever node answers. */
  async place(
    without: readonly number[],
    options: CallOptions & { readonly timeoutMs: number },
  ): Promise<Placement> {
    return (await this.#callAny(blockMethod, { verb: 'place', without }, options)) as Placement
  }

  async holders(options: CallOptions & { readonly timeoutMs: number }): Promise<readonly BlockHolder[]> {
    return (await this.#callAny(blockMethod, { verb: 'holders' }, options)) as BlockHolder[]
  }

  /** An operator's call that does no harm when it is repeated. */
  operate(
    name: string,
    argument: Plain,
    options: CallOptions & { readonly timeoutMs: number },
  ): Promise<unknown> {
    return this.#callAny(methods.operate, [name, argument], options)
  }

  close(): void {
    this.#pool.close()
  }

  /** A lone node may listen elsewhere than its log says. Whether it is alone shows with the first connection. */
  async #connection(address: string): Promise<RpcConnection> {
    const pool = this.#pool
    const direct = pool.readyAt(address)
    if (direct !== undefined) return direct
    const any = pool.ready() ?? (await pool.connect())
    return pool.isAlone ? any : (pool.readyAt(address) ?? (await pool.connectTo(address)))
  }

  #callAny(
    method: number,
    body: unknown,
    options: CallOptions & { readonly timeoutMs: number },
  ): Promise<unknown> {
    const { timeoutMs } = options
    return callCluster(this.#world, this.#pool, {
      method,
      body,
      isMutation: false,
      decode: (answer) => answer,
      options,
      timeoutMs,
    })
  }
}

/** Whatever happened to a piece, no blob has changed yet. A node that closes is one that is away. */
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
