import { detached } from '../../../core/base/async-context.ts'
import { textFromByteString } from '../../../core/base/bytes.ts'
import { errorText } from '../../../core/base/error-text.ts'
import { TokenBucket } from '../../../core/base/token-bucket.ts'
import type {
  BlockNodeStatus,
  BlockRepair,
  BlockSettings,
  BlocksStatus,
} from '../../../core/contracts/block-admin.ts'
import { bytesAttribute, traceOperation } from '../../../core/contracts/tracing.ts'
import type { World } from '../../../core/contracts/world.ts'
import { Jobs } from '../../../cluster/node/jobs.ts'
import { contended } from '../../../cluster/operating/call-fields.ts'
import type { SystemStore } from '../../../cluster/node/system-store.ts'
import { AbandonedWrites } from './abandoned-writes.ts'
import { type BlockCatalog, type BlockEntry, jsonOf } from './block-catalog.ts'
import type { BlockLink } from '../adapters/cluster/block-link.ts'
import {
  blobKeys,
  type BlockRecord,
  contentOf,
  isCoded,
  type ObjectRecord,
  type Piece,
  pieceBytes,
} from './block-record.ts'
import { checkBlockSettings } from './block-settings.ts'
import { type BlockMember, type HeardNode, NodeHeartbeats } from './node-heartbeats.ts'
import { BlockPlanner, type BlockTask } from './place-blocks.ts'
import type { BlockHealth } from '../../../cluster/operating/operations-status.ts'

export interface BlockKeeperOptions {
  readonly world: World
  readonly catalog: BlockCatalog
  readonly system: SystemStore
  /** Whether this node leads the default store's group. */
  isLeading(): boolean
  link(): BlockLink
  members(): readonly BlockMember[]
}

interface Planned {
  readonly entry: BlockEntry
  readonly task: BlockTask
  readonly bytes: number
}

/** The state of blocks and nodes from which a plan was made. */
interface Survey {
  /** Computed on first use. */
  health?: BlockHealth
  readonly settings: BlockSettings
  readonly nodes: readonly (HeardNode & BlockNodeStatus)[]
  readonly entries: readonly BlockEntry[]
  readonly planner: BlockPlanner
}

const planEveryMs = 3_000
/** Planning blocks the event loop, so with many blocks it runs less often: at most 1 % of the time. */
const planMsPerBlock = 0.5
/** Beyond this many blocks, the status comes from the last plan, so that a polling console cannot stall the leader. */
const maxFreshBlocks = 10_000
const maxTasks = 4
const fetchTimeoutMs = 300_000
/** A block whose task has failed waits this long, so that others go first. */
const retryDelayMs = 5_000

// Runs on the leader, and repairs, moves and erasure-codes the blocks of blob data until each is stored where it
// belongs. A block's record lists its pieces: replicas or erasure-coded parts. The keeper has no durable state. It
// changes a record only if that is unchanged since planning, so a former leader can do no harm.
export class BlockKeeper {
  readonly #options: BlockKeeperOptions
  readonly #jobs: Jobs
  readonly #heartbeats: NodeHeartbeats
  readonly #abandoned: AbandonedWrites
  readonly #rate = { tokensMax: 0, tokensPerMs: 1 }
  readonly #bucket = new TokenBucket(this.#rate)
  readonly #running = new Map<string, Planned & { readonly startedMs: number }>()
  readonly #failed = new Map<string, { readonly atMs: number; readonly problem: string }>()
  #survey: Survey | undefined
  #waiting: Planned[] = []
  #planAtMs = Number.NEGATIVE_INFINITY

  constructor(options: BlockKeeperOptions) {
    this.#options = options
    this.#jobs = new Jobs(options.world.logger, 'block repair failed; retrying')
    this.#heartbeats = new NodeHeartbeats(options.world.clock)
    this.#abandoned = new AbandonedWrites(options.world.clock)
  }

  tick(): void {
    const { catalog, system, isLeading, world } = this.#options
    if (!isLeading() || !catalog.isInUse) {
      this.#heartbeats.forget()
      this.#waiting = []
      this.#survey = undefined
      return
    }
    this.#jobs.run('plan', async () => {
      await this.#askNodes()
      if (world.clock.monotonicMs() < this.#planAtMs) return
      const { settings, entries } = this.#plan()
      this.#planAtMs =
        world.clock.monotonicMs() +
        Math.max(Math.min(planEveryMs, settings.deadAfterMs), planMsPerBlock * entries.length)
      // This key keeps the nodes cleaning up after the last blob is deleted.
      if (catalog.kv(blobKeys.settings) === undefined) await this.configure({})
      await this.#abandoned.end(catalog, system)
    })
    this.#startTasks()
  }

  /** Whether a leaving node must stay: it is reachable and has pieces, or a block would be unreadable without it. */
  needs(node: number, answering: ReadonlySet<number>): boolean {
    const nodes = [...answering]
      .filter((id) => id !== node)
      .map((id) => ({ id, state: 'up', answers: true, usedBytes: 0 }) as const)
    const planner = new BlockPlanner(nodes, this.#options.catalog.settings, 0)
    return this.#options.catalog.all.some(
      ({ record }) =>
        record.pieces.some((piece) => piece.node === node && piece.isDamaged !== true) &&
        (answering.has(node) || planner.healthOf(record).spare < 0),
    )
  }

  async status(): Promise<BlocksStatus> {
    await this.#askNodes()
    const last = this.#survey
    return this.#statusOf(last !== undefined && last.entries.length > maxFreshBlocks ? last : this.#plan())
  }

  /** The status as of the last plan, without waiting for nodes. Undefined on a follower, or before the first blob. */
  lastStatus(): BlocksStatus | undefined {
    return this.#survey && this.#statusOf(this.#survey)
  }

  /** A cached summary of {@link lastStatus}, cheap enough for every status request. */
  lastHealth(): BlockHealth | undefined {
    const survey = this.#survey
    if (survey !== undefined && survey.health === undefined) {
      const { blocks, degraded, unreadable } = this.#statusOf(survey)
      survey.health = { blocks, degraded, unreadable }
    }
    return survey?.health
  }

  #statusOf({ settings, nodes, entries, planner }: Survey): BlocksStatus {
    const healths = entries.map(({ record }) => ({ record, ...planner.healthOf(record) }))
    const unreadable = healths.filter(({ spare }) => spare < 0).map(({ record }) => record)
    const pending = [...this.#running.values(), ...this.#waiting]
    const repairOf = ({ entry, task, bytes, startedMs }: Planned & { startedMs: number }): BlockRepair => ({
      block: entry.record.id,
      reason: task.reason,
      to: task.add.map(({ node }) => node),
      bytes,
      forMs: Math.round(this.#options.world.clock.monotonicMs() - startedMs),
    })
    const failure = [...this.#failed.values()].at(-1)
    return {
      settings,
      nodes: nodes.map(statusOf),
      blocks: entries.length,
      coded: entries.filter(({ record }) => isCoded(record)).length,
      degraded: healths.filter(({ spare, isComplete }) => spare >= 0 && !isComplete).length,
      unreadable: unreadable.length,
      unreadableKeys: this.#keysWith(unreadable),
      bytes: entries.reduce((sum, { record }) => sum + record.size, 0),
      storedBytes: nodes.reduce((sum, { usedBytes }) => sum + usedBytes, 0),
      repairs: [...this.#running.values()].map(repairOf),
      pending: pending.length,
      pendingBytes: pending.reduce((sum, { bytes }) => sum + bytes, 0),
      ...(failure && { repairProblem: failure.problem }),
    }
  }

  async configure(given: unknown): Promise<BlockSettings> {
    const { catalog, system } = this.#options
    const changes = checkBlockSettings(given)
    for (let attempt = 0; attempt < 8; attempt++) {
      const before = catalog.kv(blobKeys.settings)
      const value = { ...(before && (jsonOf(before) as object)), ...changes }
      if (await system.change([{ key: blobKeys.settings, value, modRevision: before?.modRevision ?? 0 }]))
        return catalog.settings
    }
    throw contended('block storage settings')
  }

  /** Records that a piece is damaged, as reported by the node that stores it. */
  async markDamaged(block: string, damaged: Piece): Promise<void> {
    const isThatPiece = ({ node, index, generation }: Piece): boolean =>
      node === damaged.node && index === damaged.index && generation === damaged.generation
    // The rewrite fails if the record has changed meanwhile, so repeat until the mark is there or the piece is gone.
    for (;;) {
      const entry = this.#options.catalog.block(block)
      if (entry?.record.pieces.some((piece) => isThatPiece(piece) && piece.isDamaged !== true) !== true)
        return
      const marked = entry.record.pieces.map((piece) =>
        isThatPiece(piece) ? { ...piece, isDamaged: true } : piece,
      )
      await this.#rewrite(entry, marked)
    }
  }

  #askNodes(): Promise<void> {
    const { members, link, catalog } = this.#options
    return this.#heartbeats.ask(members(), link(), catalog.settings.deadAfterMs)
  }

  /** Surveys all blocks and nodes, and queues the task that each block needs, most urgent first. */
  #plan(): Survey {
    const { catalog, members, world } = this.#options
    const { settings, all: entries } = catalog
    const nodes = members().map((member) => ({
      ...this.#heartbeats.nodeOf(member, settings.deadAfterMs),
      pieces: 0,
      usedBytes: 0,
    }))
    const byId = new Map(nodes.map((node) => [node.id, node]))
    for (const { record } of entries)
      for (const { node, index } of record.pieces) {
        const holder = byId.get(node)
        if (holder === undefined) continue
        holder.pieces++
        holder.usedBytes += pieceBytes(record.size, index)
      }
    // The planner changes `usedBytes`, so it gets copies.
    const nodeCopies = nodes.map((node) => ({ ...node }))
    const planner = new BlockPlanner(nodeCopies, settings, world.clock.wallMs())
    for (const { entry, task } of this.#running.values()) planner.expect(entry.record, task)
    this.#waiting = entries
      .flatMap((entry) => {
        const task = this.#running.has(entry.record.id) ? undefined : planner.plan(entry.record)
        const bytes = task?.add.reduce((sum, { index }) => sum + pieceBytes(entry.record.size, index), 0) ?? 0
        return task === undefined ? [] : [{ entry, task, bytes }]
      })
      .sort((a, b) => a.task.urgency - b.task.urgency)
    const nowMs = world.clock.monotonicMs()
    for (const [id, { atMs }] of this.#failed) if (nowMs - atMs > retryDelayMs) this.#failed.delete(id)
    this.#rate.tokensMax = settings.repairBytesPerSecond
    this.#rate.tokensPerMs = settings.repairBytesPerSecond / 1_000
    this.#survey = { settings, nodes, entries, planner }
    return this.#survey
  }

  /** Starts waiting tasks, as far as the limits on concurrency and on the repair rate allow. */
  #startTasks(): void {
    const { world, catalog, isLeading } = this.#options
    while (
      isLeading() &&
      this.#running.size < maxTasks &&
      this.#bucket.waitMs(world.clock.monotonicMs(), 0) === 0
    ) {
      const next = this.#waiting.findIndex(({ entry }) => !this.#failed.has(entry.record.id))
      const [planned] = next < 0 ? [] : this.#waiting.splice(next, 1)
      if (planned === undefined) return
      const { record, modRevision } = planned.entry
      if (catalog.block(record.id)?.modRevision !== modRevision) continue
      this.#bucket.add(-planned.bytes)
      this.#running.set(record.id, { ...planned, startedMs: world.clock.monotonicMs() })
      const details = {
        name: `althing.blobs.${planned.task.reason}`,
        subject: record.id,
        attributes: { [bytesAttribute]: planned.bytes },
      }
      this.#jobs.run(
        record.id,
        () => detached(() => traceOperation(details, () => this.#run(planned))),
        () => this.#startTasks(),
      )
    }
  }

  /** Has the target nodes fetch their new pieces, and then rewrites the block's record. */
  async #run({ entry, task }: Planned): Promise<void> {
    const { link, world } = this.#options
    const { record, modRevision: generation } = entry
    const fetched = task.add.map(({ node, index }) =>
      link().call(node, { verb: 'fetch', record, index, generation }, { timeoutMs: fetchTimeoutMs }),
    )
    try {
      // Let every fetch end before a failure ends the task.
      await Promise.allSettled(fetched)
      await Promise.all(fetched)
      const kept = record.pieces.filter((piece) => !task.drop.includes(piece))
      await this.#rewrite(entry, [...kept, ...task.add.map((piece) => ({ ...piece, generation }))])
    } catch (error) {
      this.#failed.set(record.id, { atMs: world.clock.monotonicMs(), problem: errorText(error) })
      throw error
    } finally {
      this.#running.delete(record.id)
    }
  }

  #rewrite({ record, modRevision }: BlockEntry, pieces: readonly Piece[]): Promise<boolean> {
    return this.#options.system.change([
      { key: blobKeys.block(record.id), value: { ...record, pieces }, modRevision },
    ])
  }

  /** The keys of the first 100 blobs that contain one of these blocks. */
  #keysWith(blocks: readonly BlockRecord[]): string[] {
    if (blocks.length === 0) return []
    const contents = new Set(blocks.map(({ id }) => contentOf(id)))
    return this.#options.catalog
      .under(blobKeys.object(''))
      .filter((kv) => contents.has((jsonOf(kv) as ObjectRecord | undefined)?.content ?? ''))
      .slice(0, 100)
      .map(({ key }) => textFromByteString(key.slice(blobKeys.object('').length)))
  }
}

function statusOf(node: BlockNodeStatus & { readonly answers: boolean }): BlockNodeStatus {
  const { answers: _, ...status } = node
  return status
}
