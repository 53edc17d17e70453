import { backoffMs } from '../../../../core/base/backoff.ts'
import type { BlobFence } from '../../../../core/contracts/blobs.ts'
import { type AlthingError, asAlthingError, refusal, withOutcome } from '../../../../core/contracts/errors.ts'
import { pause } from '../../../../core/contracts/waiting.ts'
import type { World } from '../../../../core/contracts/world.ts'
import { ChunkFramer, chunkBytes, chunksIn } from '../checked-chunks.ts'
import { type BlockLink, hopTimeoutMs, type Placement } from './block-link.ts'
import { windowChunks } from './block-reader.ts'
import { type BlockRecord, pieceName, whole } from '../../server/block-record.ts'

export interface WriteCall {
  readonly world: World
  readonly link: BlockLink
  readonly signal: AbortSignal | undefined
  /** How long to keep retrying after a failure. */
  readonly timeoutMs: number
  readonly fence: BlobFence | undefined
}

/** The most requests, of 1 MiB each, in flight at once. */
const maxRequests = 4
const backoff = { minMs: 50, maxMs: 1_000 }
/** Failures that trying other nodes would not fix. */
const permanentCodes = new Set([
  'aborted',
  'closed',
  'stale-token',
  'permission-denied',
  'unauthenticated',
  'incompatible-peer',
])

// Streams one block of a blob to a cluster. It sends frames (checksummed runs of up to 1 MiB) to the first node of a
// pipeline, which forwards them to the next. It keeps the frames, to restart on other nodes if one fails.
export class BlockWriter {
  readonly #call: WriteCall
  readonly #id: string
  readonly #frames: { readonly first: number; readonly framed: Uint8Array }[] = []
  #placement: Placement
  #capacity: number
  #framer: ChunkFramer
  /** The payload bytes in `#frames`. */
  #bytes = 0
  #attempt = 0
  #framesSent = 0
  #inFlight: Promise<unknown>[] = []

  static async open(call: WriteCall, id: string): Promise<BlockWriter> {
    const endMs = call.world.clock.monotonicMs() + call.timeoutMs
    return new BlockWriter(call, id, await findPipeline(call, call.link.shunned, endMs))
  }

  private constructor(call: WriteCall, id: string, placement: Placement) {
    this.#call = call
    this.#id = id
    this.#placement = placement
    this.#capacity = placement.blockBytes
    this.#framer = this.#newFramer()
  }

  get isFull(): boolean {
    return this.#bytes + this.#framer.bytes === this.#capacity
  }

  /** Takes as many bytes as fit in the block, and resolves to the rest. Waits while too many requests are in flight. */
  async add(bytes: Uint8Array): Promise<Uint8Array> {
    let rest = this.#framer.add(bytes)
    while (this.#framer.isFull && !this.isFull) {
      this.#closeFrame()
      await this.#withRecovery(() => this.#send(this.#frames.length, maxRequests - 1))
      rest = this.#framer.add(rest)
    }
    return rest
  }

  /** Resolves when the block is durable on the nodes that the record names. */
  async finish(): Promise<BlockRecord> {
    this.#closeFrame()
    await this.#withRecovery(async () => {
      await this.#send(this.#frames.length - 1, 0)
      await this.#request(this.#frames.length - 1, this.#bytes)
    })
    const pieces = this.#placement.nodes.map((node) => ({ node, index: whole, generation: this.#attempt }))
    return { id: this.#id, size: this.#bytes, writtenMs: Math.floor(this.#call.world.clock.wallMs()), pieces }
  }

  #newFramer(): ChunkFramer {
    const room = Math.min(windowChunks * chunkBytes, this.#capacity - this.#bytes)
    return new ChunkFramer(pieceName(this.#id, whole), chunksIn(this.#bytes), room)
  }

  #closeFrame(): void {
    this.#frames.push({ first: chunksIn(this.#bytes), framed: this.#framer.finish() })
    this.#bytes += this.#framer.bytes
    this.#framer = this.#newFramer()
  }

  /** Sends the first `count` frames, and waits until at most `maxInFlight` requests are in flight. */
  async #send(count: number, maxInFlight: number): Promise<void> {
    while (this.#framesSent < count) {
      const request = this.#request(this.#framesSent, null)
      this.#framesSent++
      // The request is awaited later, unless an earlier one fails.
      request.catch(() => {})
      this.#inFlight.push(request)
      if (this.#inFlight.length >= maxRequests) await this.#inFlight.shift()
    }
    while (this.#inFlight.length > maxInFlight) await this.#inFlight.shift()
  }

  /** Sends one frame to the pipeline's first node. The last frame carries the block's `size`, which seals it. */
  #request(frame: number, size: number | null): Promise<unknown> {
    const { link, signal, fence = null } = this.#call
    const [node = 0, ...next] = this.#placement.nodes
    const { first = 0, framed = new Uint8Array(0) } = this.#frames[frame] ?? {}
    const generation = this.#attempt
    const request = { verb: 'write', block: this.#id, generation, first, framed, size, next, fence } as const
    return link.call(node, request, { signal, timeoutMs: hopTimeoutMs * (next.length + 1) })
  }

  /** Runs `work`. After a failure, restarts the whole block on a new pipeline without the node at fault. */
  async #withRecovery(work: () => Promise<void>): Promise<void> {
    const { link, world, timeoutMs } = this.#call
    for (let endMs: number | undefined; ;) {
      try {
        return await work()
      } catch (cause) {
        const error = asAlthingError(cause)
        endMs ??= world.clock.monotonicMs() + timeoutMs
        if (permanentCodes.has(error.code) || world.clock.monotonicMs() >= endMs) throw error
        link.shun(Number(error.details?.['node']))
        this.#placement = await findPipeline(this.#call, link.shunned, endMs, error)
        this.#attempt++
        this.#framesSent = 0
        this.#inFlight = []
      }
    }
  }
}

/** Asks for a pipeline. Recently failed nodes are used only if the others are too few, and only after a pause. */
async function findPipeline(
  call: WriteCall,
  shunned: readonly number[],
  endMs: number,
  failure?: AlthingError,
): Promise<Placement> {
  const { link, world, signal } = call
  for (let failures = 0, without = shunned; ; failures++, without = []) {
    const timeoutMs = Math.max(1, endMs - world.clock.monotonicMs())
    const placement = await link.place(without, { signal, timeoutMs }).catch((error: AlthingError) => {
      throw withOutcome(permanentCodes.has(error.code) ? error : (failure ?? error), 'none')
    })
    const { nodes, nodesMin } = placement
    if (nodes.length >= nodesMin) return placement
    // Waiting would not free any space.
    if (failure?.code === 'no-space') throw failure
    await pause(world, backoffMs(world.random, backoff, failures + 2), signal, true)
    const message = `writing a block needs ${nodesMin} nodes, but only ${nodes.length} are reachable`
    if (world.clock.monotonicMs() >= endMs) throw failure ?? refusal('unavailable', message)
  }
}
