import { errorText } from '../../../core/base/error-text.ts'
import { randomId } from '../../../core/block/names.ts'
import { AlthingError, asAlthingError, isAlthingError } from '../../../core/contracts/errors.ts'
import { retry } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { chunkBytes, chunksIn } from '../adapters/checked-chunks.ts'
import { readAhead } from '../adapters/read-ahead.ts'
import { abandonedAfterMs } from './abandoned-writes.ts'
import type { BlockCatalog } from './block-catalog.ts'
import type { BlockLink } from '../adapters/cluster/block-link.ts'
import { BlockReader, windowChunks } from '../adapters/cluster/block-reader.ts'
import { type BlockRecord, whole, blobKeys } from './block-record.ts'
import { itself, type OperatorCalls } from '../../../cluster/operating/operator-calls.ts'
import { encodeBlockPart, blocksIn } from './backup-blocks.ts'
import type { BackupSource, Chunk, HeldData } from '../../../cluster/backup/backup-source.ts'
import type { StoreState } from '../../../core/model/snapshot.ts'
import { fileListing } from './restored-files.ts'
import { hasPrefix } from '../../../cluster/backup/backup-state.ts'

export interface HeldBlocksOptions {
  readonly world: World
  readonly self: number
  readonly catalog: BlockCatalog
  readonly operators: OperatorCalls
  link(): BlockLink
  isConnected(peer: number): boolean
}

const renewEveryMs = abandonedAfterMs / 6
const windowsAhead = 4
/** The timeout is shorter than the time that a client waits for one read of a backup. */
const retryRules = {
  timeoutMs: 20_000,
  backoff: { minMs: 100, maxMs: 1_000 },
  mayRepeat: (error: unknown) => isAlthingError(error, 'unavailable'),
}

/**
 * Reads the blocks for one backup. While its hold is in the store, no node deletes any block file. So every block of
 * a snapshot taken after `hold()` stays readable, even if it is deleted or moved later.
 */
class HeldBlocks implements HeldData {
  readonly #options: HeldBlocksOptions
  readonly #id: string
  #frozen: Iterable<() => Promise<Uint8Array>> = []
  /** Undefined while there is no hold. */
  #renewedAtMs: number | undefined

  constructor(options: HeldBlocksOptions) {
    this.#options = options
    this.#id = randomId(options.world, 12)
  }

  /** Never rejects: without the hold a backup may fail, but it cannot be wrong. */
  async hold(): Promise<void> {
    this.#renewedAtMs = this.#options.world.clock.monotonicMs()
    await this.#setHold(true)
  }

  renew(): void {
    const nowMs = this.#options.world.clock.monotonicMs()
    if (nowMs - (this.#renewedAtMs ?? nowMs) >= renewEveryMs) void this.hold()
  }

  /** Releases the hold. If the leader is unreachable, it later ends the hold like an abandoned write. */
  release(): void {
    if (this.#renewedAtMs !== undefined) void this.#setHold(false)
    this.#renewedAtMs = undefined
  }

  /**
   * Fixes the blocks to back up: those in this snapshot. With `mayLack`, an unreadable part is yielded without bytes.
   */
  freeze(snapshot: StoreState, mayLack: boolean): { blocks: number } {
    const records = blocksIn(snapshot)
    this.#frozen = { [Symbol.iterator]: () => this.#steps(records, mayLack) }
    return { blocks: records.length }
  }

  async *chunks(): AsyncGenerator<Chunk> {
    for await (const data of readAhead(this.#frozen, windowsAhead)) yield { data }
  }

  *#steps(records: readonly BlockRecord[], mayLack: boolean): Generator<() => Promise<Uint8Array>> {
    const { link, self, isConnected } = this.#options
    const reader = new BlockReader(link(), self)
    for (const record of records) {
      const reachable = {
        ...record,
        pieces: record.pieces.filter(({ node }) => node === self || isConnected(node)),
      }
      for (let first = 0; first < chunksIn(record.size); first += windowChunks)
        yield async () => {
          const reading = mayLack
            ? reader.read(reachable, whole, first, windowChunks).catch(() => [])
            : this.#readWithRetries(reader, record, first)
          return encodeBlockPart(record, first * chunkBytes, await reading)
        }
    }
  }

  /** Reads with retries. Prefers the newest record, which reflects repairs. A deleted blob has only the frozen one. */
  async #readWithRetries(reader: BlockReader, frozen: BlockRecord, first: number): Promise<Uint8Array[]> {
    const { world, catalog } = this.#options
    const read = () => reader.read(catalog.block(frozen.id)?.record ?? frozen, whole, first, windowChunks)
    try {
      return await retry(world, read, retryRules)
    } catch (error) {
      const cause = asAlthingError(error)
      const advice = 'Try again. If its replicas are permanently lost, --serializable saves what is left'
      throw new AlthingError(cause.code, `${cause.message}. ${advice}`, { cause })
    }
  }

  async #setHold(isHeld: boolean): Promise<void> {
    const { world, operators } = this.#options
    const send = () => operators.call(['blocks.hold', { id: this.#id, isHeld }], itself)
    await retry(world, send, { ...retryRules, timeoutMs: 5_000 }).catch((error: unknown) =>
      world.logger.log(
        'warn',
        'could not renew the protection that keeps file data from being deleted during a backup; if the backup fails, take it again',
        { error: errorText(error) },
      ),
    )
  }
}

export function blockSource(options: HeldBlocksOptions): BackupSource {
  return {
    ...fileListing,
    list: () => ({ blocks: 0 }),
    toHold: ({ keys }) => (hasPrefix(keys.current, blobKeys.block('')) ? new HeldBlocks(options) : undefined),
    calls: {
      'backup.blocks': async (argument, backups) =>
        backups.turnTo(argument, (held) => held instanceof HeldBlocks),
    },
  }
}
