import { forUpkeep } from '../../../../core/contracts/beat.ts'
import { errorText } from '../../../../core/base/error-text.ts'
import { isAlthingError } from '../../../../core/contracts/errors.ts'
import { every } from '../../../../core/contracts/every.ts'
import type { TopicSettings } from '../../../../core/contracts/log.ts'
import type { Timer, World } from '../../../../core/contracts/world.ts'
import { encodeTrim } from '../../model/commands.ts'
import type { ReplicatedGroup } from '../../../../cluster/replication/replicated-group.ts'
import { corruptFile } from '../../../../cluster/wal/failure-latch.ts'
import { Compaction, type CompactionOptions } from './compaction.ts'

export interface PartitionUpkeepOptions extends CompactionOptions {
  readonly world: World
  readonly group: ReplicatedGroup
  readonly upkeepMs: number
  /** Returns `undefined` if this node has not heard of the topic yet. */
  settings(): TopicSettings | undefined
}

/** A compacted topic seals its open segment after this many rounds, however small, so that it can be compacted. */
const maxOpenRounds = 30

/** A replica's periodic work: the leader trims by the topic's retention, and every replica compacts. */
export class PartitionUpkeep {
  readonly compaction: Compaction
  readonly #options: PartitionUpkeepOptions
  readonly #timer: Timer
  #lastEnd = 0
  #openRounds = 0
  #isClosed = false

  constructor(options: PartitionUpkeepOptions) {
    this.#options = options
    this.compaction = new Compaction(options)
    const { world, upkeepMs, group } = options
    this.#timer = every(forUpkeep(world).timers, upkeepMs, () =>
      this.#round().catch((error: unknown) => {
        if (this.#isClosed) return
        if (!isAlthingError(error, 'no-space')) return group.fail(error)
        const message =
          'compaction of a topic partition was postponed, because the disk is full; free disk space'
        world.logger.log('warn', message, { reason: errorText(error) })
      }),
    )
  }

  close(): void {
    this.#isClosed = true
    this.#timer.cancel()
  }

  async #round(): Promise<void> {
    const { world, group, segments, model, files } = this.#options
    if (group.isLeaderReady && segments.base > model.start)
      throw corruptFile(files.directory, 0, `the segments before offset ${segments.base} are missing`)
    // An idle partition flushes its buffer and frees its cache.
    if (segments.end === this.#lastEnd) {
      segments.write()
      segments.recent.clear()
    }
    this.#lastEnd = segments.end
    const settings = this.#options.settings()
    if (settings !== undefined && group.isLeaderReady) await this.#retain(settings)
    if (settings?.compact !== true || this.#isClosed) return
    this.#openRounds = segments.hasOpenSegment ? this.#openRounds + 1 : 0
    if (this.#openRounds >= maxOpenRounds) segments.seal()
    await this.compaction.run(world.clock.wallMs())
  }

  async #retain({ retentionMs, retentionBytes }: TopicSettings): Promise<void> {
    const { world, group, segments, model } = this.#options
    const { highWatermark } = model
    if (model.start === highWatermark) return
    const byTime =
      retentionMs === undefined
        ? 0
        : ((await segments.offsetAtTime(world.clock.wallMs() - retentionMs)) ?? highWatermark)
    const bySize = retentionBytes === undefined ? 0 : ((await segments.offsetOfLast(retentionBytes)) ?? 0)
    const offset = Math.min(highWatermark, Math.max(byTime, bySize))
    // The result is ignored, because the next round finds whatever is left to do.
    if (offset > model.start) group.propose(encodeTrim(offset), undefined, () => {})
  }
}
