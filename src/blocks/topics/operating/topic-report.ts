import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import { sum } from '../../../core/base/sum.ts'
import type { Described } from '../../../core/block/operation.ts'
import { asAlthingError, ifError, isAlthingError } from '../../../core/contracts/errors.ts'
import type { Log, Partition, TopicSettings } from '../../../core/contracts/log.ts'
import type { CallOptions, Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { readKeys } from '../../../core/block/key-operations.ts'
import { storedNames } from '../../../core/messages/stored-names.ts'
import { lagOf, membersOf } from '../group-overview.ts'
import { type GroupView, readGroup } from '../group-view.ts'
import { allPartitions } from '../positions.ts'
import { groupKeys, groupsPrefix, writerKeys } from '../topic-keys.ts'
import type { groupReport, partitionReport, topicReport } from '../topic-operations.ts'

export type PartitionReport = Described<typeof partitionReport>

export type GroupPartition = GroupReport['partitions'][number]

export type GroupReport = Described<typeof groupReport>

/** Totals cover the partitions that respond. Messages are counted in offsets, so gaps count too. */
export type TopicReport = Described<typeof topicReport>

export interface ReportSource {
  readonly store: Store
  readonly world: Pick<World, 'clock'>
  readonly log: Log
}

/** A partition that takes longer is reported as unavailable, so that the others can still be shown. */
const partitionTimeoutMs = 2_000
const heldUpMs = 5_000
const maxParallel = 16
/** After this many reads that find only a gap, a message's age is left unknown. */
const maxEmptyReads = 4

/** Reports on every topic that the caller may read. */
export async function reportTopics(source: ReportSource, call: CallOptions): Promise<TopicReport[]> {
  const topics = await source.log.topics(call)
  const unlessDenied = ifError<[]>('permission-denied', [])
  const reports: TopicReport[] = []
  for (let at = 0; at < topics.length; at += maxParallel) {
    const some = topics.slice(at, at + maxParallel)
    const found = some.map((topic) => new TopicReporter(source, topic, call).report().catch(unlessDenied))
    reports.push(...(await Promise.all(found)).flat())
  }
  return reports
}

/** Builds a read-only report on one topic: its partitions, its groups, and what is stuck since when. */
export class TopicReporter {
  readonly #source: ReportSource
  readonly #topic: TopicSettings
  readonly #call: CallOptions

  constructor(source: ReportSource, topic: TopicSettings, call: CallOptions) {
    this.#source = source
    this.#topic = topic
    this.#call = call
  }

  async report(): Promise<TopicReport> {
    const { name, retentionMs, retentionBytes, compact = false } = this.#topic
    // Read the groups' offsets first. Read later, they could be past the partitions' ends.
    const { views, problem } = await this.#groupViews()
    const partitions = await Promise.all(allPartitions(this.#topic).map((each) => this.#partition(each)))
    const groups: GroupReport[] = []
    for (const [group, view] of views) groups.push(await this.#group(group, view, partitions))
    const sizes = partitions.flatMap(({ bytes }) => bytes ?? [])
    return {
      ...{ name, retentionMs, retentionBytes, compact, partitions, groups, problem },
      messages: sum(partitions.map(({ start = 0, end = 0 }) => end - start)),
      bytes: sizes.length === 0 ? undefined : sum(sizes),
      lag: groups.length === 0 ? undefined : Math.max(...groups.map(({ lag }) => lag)),
      unreadSinceMs: oldest(groups),
    }
  }

  async #groupViews(): Promise<{ views: [string, GroupView][]; problem?: string }> {
    const { store } = this.#source
    const { name } = this.#topic
    const views: [string, GroupView][] = []
    try {
      for (const group of await storedNames(store, groupsPrefix(name), this.#call))
        views.push([group, await readGroup(store, groupKeys(name, group), this.#call)])
      return { views }
    } catch (error) {
      if (!isAlthingError(error, 'permission-denied')) throw error
      return { views, problem: error.message }
    }
  }

  async #partition(partition: number): Promise<PartitionReport> {
    const of = { topic: this.#topic.name, partition }
    try {
      const state = await this.#source.log.state(of, this.#shortCall)
      const { start, highWatermark: end, bytes, leader, open } = state
      const report = { partition, leader, bytes, start, end }
      if (open[0] === undefined) return report
      const offset = Math.max(start, open[0].offset)
      const sinceMs = offset < end ? await this.#heldSinceMs(of, offset) : undefined
      if (sinceMs === undefined) return report
      const { producer } = open[0]
      return { ...report, heldUp: { producer, program: await this.#programOf(producer), offset, sinceMs } }
    } catch (cause) {
      const error = asAlthingError(cause)
      if (error.code === 'permission-denied' || error.code === 'aborted') throw error
      return { partition, problem: error.message }
    }
  }

  /** The program of a transaction's writer, or `undefined` if it has ended or the caller may not read its key. */
  async #programOf(producer: string): Promise<string | undefined> {
    const [alive] = await readKeys(this.#source.store, [writerKeys(producer).alive], this.#call).catch(
      () => [],
    )
    return (alive && objectFromBytes<{ program: string }>(alive.value)?.program) || undefined
  }

  /** When an open transaction wrote at `offset`, or `undefined` if recently. It is unreadable, hence the search. */
  async #heldSinceMs(of: Partition, offset: number): Promise<number | undefined> {
    const { log, world } = this.#source
    const isBefore = async (timeMs: number): Promise<boolean> =>
      (await log.offsetAt(of, timeMs, this.#shortCall)) > offset
    let low = 0
    let high = Math.max(0, Math.floor(world.clock.wallMs()) - heldUpMs)
    if (!(await isBefore(high))) return undefined
    while (high - low > 1_000) {
      const middle = Math.floor((low + high) / 2)
      if (await isBefore(middle)) high = middle
      else low = middle
    }
    return high
  }

  async #group(name: string, view: GroupView, states: readonly PartitionReport[]): Promise<GroupReport> {
    const partitions = await Promise.all(states.map((state) => this.#groupPartition(view, state)))
    const lag = sum(partitions.map((each) => each.lag ?? 0))
    return { name, members: membersOf(view, partitions), lag, unreadSinceMs: oldest(partitions), partitions }
  }

  async #groupPartition(view: GroupView, state: PartitionReport): Promise<GroupPartition> {
    const { partition, start = 0, end = 0, heldUp } = state
    const { owner, committed: offset, lag = 0 } = lagOf(view, [{ partition, start, end }]).partitions[0] ?? {}
    if (state.problem !== undefined) return { partition, owner, offset }
    const timeMs = lag === 0 ? undefined : await this.#timeAt(partition, end - lag)
    const missed = offset !== undefined && offset < start ? start - offset : undefined
    const unreadSinceMs = timeMs ?? (lag === 0 ? undefined : heldUp?.sinceMs)
    return { partition, owner, offset, lag, unreadSinceMs, missed }
  }

  /** The time of the first message at or after `from`, if it can be read. */
  async #timeAt(partition: number, from: number): Promise<number | undefined> {
    const of = { topic: this.#topic.name, partition }
    for (let offset = from, reads = 0; reads < maxEmptyReads; reads++) {
      // A trim may have happened since. The lag is still worth showing without its age.
      const reply = await this.#source.log
        .read(of, { offset, bytesMax: 1 }, this.#shortCall)
        .catch(() => undefined)
      if (reply === undefined || reply.records.length > 0 || reply.next === offset)
        return reply?.records[0]?.timeMs
      offset = reply.next
    }
    return undefined
  }

  get #shortCall(): CallOptions {
    const { timeoutMs = partitionTimeoutMs } = this.#call
    return { ...this.#call, timeoutMs: Math.min(timeoutMs, partitionTimeoutMs) }
  }
}

function oldest(all: readonly { readonly unreadSinceMs?: number | undefined }[]): number | undefined {
  const times = all.flatMap(({ unreadSinceMs }) => unreadSinceMs ?? [])
  return times.length === 0 ? undefined : Math.min(...times)
}
