import { errorText } from '../../../core/base/error-text.ts'
import type { ScrubReport } from '../../../core/contracts/block-admin.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { chunkBytes } from '../adapters/checked-chunks.ts'
import type { BlockCatalog } from './block-catalog.ts'
import { windowChunks } from '../adapters/cluster/block-reader.ts'
import {
  blobKeys,
  type BlockRecord,
  contentOf,
  fileName,
  parseFileName,
  type Piece,
  pieceBytes,
  pieceName,
} from './block-record.ts'
import { Jobs } from '../../../cluster/node/jobs.ts'
import type { PieceFiles } from './piece-files.ts'

export interface PieceUpkeepOptions {
  readonly world: World
  readonly self: number
  readonly catalog: BlockCatalog
  readonly files: PieceFiles
  /** Reports a damaged or missing piece to the leader, which repairs it. */
  reportDamaged(block: string, piece: Piece): Promise<unknown>
}

interface Held {
  readonly record: BlockRecord
  readonly piece: Piece
}

type Checked = NonNullable<ScrubReport['checked']>

// Maintains the pieces (replicas or erasure-coded parts) of blocks on one node. Tidying deletes files that no block
// needs, and reports missing ones. Scrubbing verifies the checksums of all the others.
export class PieceUpkeep {
  readonly #options: PieceUpkeepOptions
  readonly #jobs: Jobs
  readonly #closed = new AbortController()
  #tidiedAtMs = Number.NEGATIVE_INFINITY
  #scrubbedAtMs = Number.NEGATIVE_INFINITY
  /** The files that were unused in the previous round. Waiting one round gives reads in flight time to finish. */
  #unused = new Set<string>()

  constructor(options: PieceUpkeepOptions) {
    this.#options = options
    this.#jobs = new Jobs(options.world.logger, 'block storage maintenance failed; retrying')
  }

  tick(): void {
    const { catalog, files, world } = this.#options
    files.giveUpIdle()
    if (!catalog.isInUse) return
    const { tidyEveryMs, scrubEveryMs } = catalog.settings
    const nowMs = world.clock.monotonicMs()
    if (nowMs - this.#tidiedAtMs >= tidyEveryMs && this.#jobs.run('tidy', () => this.#tidy()))
      this.#tidiedAtMs = nowMs
    if (nowMs - this.#scrubbedAtMs >= scrubEveryMs && this.#jobs.run('scrub', () => this.#scrub(true)))
      this.#scrubbedAtMs = nowMs
  }

  scrubNow(): Promise<Checked> {
    return this.#options.catalog.catchUp().then(() => this.#scrub(false))
  }

  /** Schedules a check of a piece after a read of it has failed. */
  suspect(record: BlockRecord, { index, generation }: Pick<Piece, 'index' | 'generation'>): void {
    const piece = this.#heldOf(record).find(
      (held) => held.piece.index === index && held.piece.generation === generation,
    )
    if (piece !== undefined) this.#jobs.run(fileName(record.id, piece.piece), () => this.#check(piece, false))
  }

  close(): void {
    this.#closed.abort()
  }

  #held(): Held[] {
    return this.#options.catalog.all.flatMap(({ record }) => this.#heldOf(record))
  }

  #heldOf(record: BlockRecord): Held[] {
    const ownPieces = record.pieces.filter(
      ({ node, isDamaged }) => node === this.#options.self && isDamaged !== true,
    )
    return ownPieces.map((piece) => ({ record, piece }))
  }

  // Deletes unused files and reports missing ones. A piece is written before its record lists it. So records read
  // before the directory listing show what is missing, and records read after it show what is unused.
  async #tidy(): Promise<void> {
    const { catalog, files, reportDamaged } = this.#options
    const expected = this.#held()
    const names = new Set(await files.names())
    await catalog.catchUp()
    const unusedBefore = this.#unused
    const isBackupRunning = catalog.under(blobKeys.hold('')).length > 0
    this.#unused = isBackupRunning ? new Set() : new Set([...names].filter((name) => this.#isUnused(name)))
    for (const name of this.#unused)
      if (unusedBefore.has(name) && !this.#closed.signal.aborted) await files.remove(name)
    for (const { record, piece } of expected)
      if (!names.has(fileName(record.id, piece))) await reportDamaged(record.id, piece)
  }

  /** Whether no block lists this file, or ever will. Once true, that stays true, so deleting the file is safe. */
  #isUnused(name: string): boolean {
    const { catalog, self } = this.#options
    const file = parseFileName(name)
    if (file === undefined) return false
    const entry = catalog.block(file.block)
    if (entry === undefined)
      return [blobKeys.block(file.block), blobKeys.open(contentOf(file.block))].every(
        (key) => catalog.kv(key) === undefined,
      )
    const isListed = entry.record.pieces.some(
      (piece) => piece.node === self && fileName(file.block, piece) === name,
    )
    // A piece's generation is the record's revision when it was requested. A newer record will never list it.
    return !isListed && entry.modRevision > file.generation
  }

  /** Verifies all pieces. It starts at random, so that a node which restarts often still covers them all in time. */
  async #scrub(isPaced: boolean): Promise<Checked> {
    const held = this.#held()
    const start = this.#options.world.random.integer(0, held.length)
    const checked = { pieces: 0, bytes: 0, damaged: 0 }
    for (const each of [...held.slice(start), ...held.slice(0, start)]) {
      if (this.#closed.signal.aborted) break
      if (!(await this.#check(each, isPaced))) checked.damaged++
      checked.pieces++
      checked.bytes += pieceBytes(each.record.size, each.piece.index)
    }
    return checked
  }

  /** Verifies one piece. Returns true if it is intact or no longer needed. */
  async #check({ record, piece }: Held, isPaced: boolean): Promise<boolean> {
    const { files, catalog, world, reportDamaged } = this.#options
    const { signal } = this.#closed
    const name = fileName(record.id, piece)
    const size = pieceBytes(record.size, piece.index)
    try {
      for (let first = 0; first * chunkBytes < size && !signal.aborted; first += windowChunks) {
        const bytes = Math.min(windowChunks * chunkBytes, size - first * chunkBytes)
        await files.read(name, pieceName(record.id, piece.index), first, bytes)
        if (isPaced) await pause(world, (1_000 * bytes) / catalog.settings.scrubBytesPerSecond, signal)
      }
      return true
    } catch (error) {
      if (signal.aborted || (isAlthingError(error, 'not-found') && this.#isUnused(name))) return true
      world.logger.log(
        'warn',
        'a block of file data on this node is damaged, and will be replaced from another replica',
        { file: name, reason: errorText(error) },
      )
      await reportDamaged(record.id, piece).catch(() => (this.#scrubbedAtMs = Number.NEGATIVE_INFINITY))
      return false
    }
  }
}
