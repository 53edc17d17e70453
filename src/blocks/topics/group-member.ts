import type { ConsumerParts } from './consumer.ts'
import { LinkedSignal } from '../../core/base/any-signal.ts'
import type { Log, TopicSettings } from '../../core/contracts/log.ts'
import { settledWithin } from '../../core/contracts/waiting.ts'
import { isAbsent, kvsOf, putJson, writtenAt } from '../../core/block/key-operations.ts'
import { untilOlderProcessesLeave } from '../../core/block/older-processes.ts'
import type { KeptLease } from '../../core/leases/kept-lease.ts'
import { lostError } from '../../core/leases/loss-cause.ts'
import { randomId } from '../../core/block/names.ts'
import { followRange } from '../../core/block/range-follower.ts'
import { assign } from './assignment.ts'
import { CommitTimer } from './commit-timer.ts'
import { GroupOffset } from './group-offset.ts'
import { type GroupView, readGroup } from './group-view.ts'
import { throughOutages } from './outages.ts'
import { OwnedPartition, type OwnedParts } from './owned-partition.ts'
import { allPartitions, offsetOf } from './positions.ts'
import type { MemberRecord, OffsetRecord, OwnerRecord, PlanRecord } from './topic-keys.ts'
import { version } from '../../core/base/version.ts'

export interface MemberParts<Data> extends Omit<ConsumerParts<Data>, 'keeper' | 'wanted' | 'signal'> {
  readonly log: Log
  readonly topic: TopicSettings
  readonly feed: OwnedParts<Data>['feed']
  readonly lease: KeptLease
  /** Fires when the member should leave the group. */
  readonly leaving: AbortSignal
  /** Called when the member owns every partition that the plan gives it. */
  onSettled(): void
}

/** How long a leaving member waits for its last commits. */
const lastCommitMs = 5_000
const releaseMs = 1_000

// One membership in a consumer group, for the life of one lease. There is no coordinator: on each change, every member
// reads the group, updates the plan if it is stale, releases the partitions it has lost, and claims its free ones.
export class GroupMember<Data> {
  readonly owned = new Map<number, OwnedPartition<Data>>()
  readonly #parts: MemberParts<Data>
  readonly #id: string
  readonly #commitTimer: CommitTimer
  /** Fires with the reason why the membership ends. */
  readonly #ended: LinkedSignal
  #topic: TopicSettings
  #changed = Promise.withResolvers<void>()
  #planned: readonly number[] | undefined

  constructor(parts: MemberParts<Data>) {
    this.#parts = parts
    this.#id = randomId(parts.world)
    this.#commitTimer = new CommitTimer(parts.world.timers, parts.settings.commitEveryMs)
    this.#ended = new LinkedSignal([parts.leaving, parts.lease.lost])
    this.#ended.signal.addEventListener('abort', () => this.#changed.resolve())
    this.#topic = parts.topic
    parts.catalog.follow(parts.topic, this.#ended.signal, (grown) => {
      this.#topic = grown
      this.#changed.resolve()
    })
    parts.lease.onLost((reason) => this.#loseAll(reason))
  }

  get isSettled(): boolean {
    return this.#planned?.every((partition) => this.owned.get(partition)?.isLeaving === false) === true
  }

  /** Resolves when the member has left, or rejects with the reason why it ended. Either way, the lease is released. */
  async run(): Promise<void> {
    const { world, lease, leaving } = this.#parts
    const { signal } = this.#ended
    try {
      await throughOutages(world, signal, () => this.#join())
      this.#watch()
      while (!signal.aborted) {
        this.#changed = Promise.withResolvers()
        await throughOutages(world, signal, () => this.#reconcile())
        if (this.isSettled) this.#parts.onSettled()
        await this.#changed.promise
      }
    } catch (error) {
      this.#ended.abort(error)
    }
    if (leaving.aborted) await this.#handOverAll()
    this.#loseAll(signal.reason)
    await lease.release({ timeoutMs: releaseMs }).catch(() => {})
    if (!leaving.aborted) throw signal.reason
  }

  async #join(): Promise<void> {
    const { store, keys, lease, program, settings } = this.#parts
    const record: MemberRecord = { program, althing: version, assignment: settings.assignment }
    const { signal } = this.#ended
    await untilOlderProcessesLeave(this.#parts, keys.range('members').key, signal)
    await store.txn({ then: [putJson(keys.of('members', this.#id), record, lease.id)] }, { signal })
  }

  /** Watches the group's members, owners and plan. It takes two ranges: the offsets sort between, and change often. */
  #watch(): void {
    const { store, world, keys } = this.#parts
    const { signal } = this.#ended
    const ownersAndPlan = { key: keys.range('owners').key, end: `${keys.plan}\u0000` }
    for (const range of [keys.range('members'), ownersAndPlan])
      followRange({ store, world, range, signal, onState: () => this.#changed.resolve() }).catch(
        (error: unknown) => this.#ended.abort(error),
      )
  }

  /** Releases the partitions that the plan has given to others, and claims the free ones that it gives this member. */
  async #reconcile(): Promise<void> {
    const { lease } = this.#parts
    const { view, plan } = await this.#agreedView()
    const planned = allPartitions(this.#topic).filter((partition) => plan.owners[partition] === this.#id)
    this.#planned = planned
    for (const [partition, owned] of this.owned) {
      if (view.owners.get(partition)?.createRevision !== owned.token) {
        const reason = `this consumer lost partition ${partition}: its ownership record was deleted from the store`
        owned.lose(lostError('removed', reason))
      } else if (!planned.includes(partition)) void owned.leave()
    }
    // A claim that timed out may have succeeded since. It is resumed here, and released later if the plan has changed.
    const claimed = [...view.owners].filter(([, kv]) => kv.lease === lease.id).map(([partition]) => partition)
    const free = planned.filter((partition) => !view.owners.has(partition))
    const wanted = [...claimed, ...free].filter((partition) => !this.owned.has(partition))
    const claims = await Promise.allSettled(wanted.map((partition) => this.#claim(partition, view)))
    for (const claim of claims) if (claim.status === 'rejected') throw claim.reason
    if (wanted.length > 0) this.#changed.resolve()
  }

  /** Reads the group, first storing any missing offsets and a plan for its current members. */
  async #agreedView(): Promise<{ readonly view: GroupView; readonly plan: PlanRecord }> {
    const { store, keys, catalog } = this.#parts
    const call = { signal: this.#ended.signal }
    for (;;) {
      const view = await readGroup(store, keys, call)
      const members = view.members.map(({ id }) => id)
      const [oldest] = view.members
      if (oldest === undefined || !members.includes(this.#id))
        throw lostError('removed', `this consumer was removed from consumer group '${keys.group}'`)
      const { plan } = view
      // Another member has seen added partitions first.
      if ((plan?.owners.length ?? 0) > this.#topic.partitions) await catalog.refresh(call)
      const topic = this.#topic
      const missing = allPartitions(topic).filter((partition) => !view.offsets.has(partition))
      if (missing.length > 0) await this.#storeStartOffsets(missing, plan !== undefined)
      else if (plan?.members.join() === members.join() && plan.owners.length === topic.partitions)
        return { view, plan }
      else {
        const owners = assign(oldest.assignment, members, topic.partitions, plan?.owners)
        const then = [putJson(keys.plan, { members, owners } satisfies PlanRecord)]
        await store.txn({ compare: [writtenAt(keys.plan, view.planRevision)], then }, call)
      }
    }
  }

  /** Stores the starting offsets of all partitions at once. Otherwise `'end'` would move until the first commit. */
  async #storeStartOffsets(partitions: readonly number[], areAdded: boolean): Promise<void> {
    const { store, log, keys, settings } = this.#parts
    const call = { signal: this.#ended.signal }
    // All messages of an added partition are newer than the group.
    const from = areAdded && settings.from === 'end' ? 'start' : settings.from
    const then = await Promise.all(
      partitions.map(async (partition) => {
        const offset = await offsetOf(log, { topic: keys.topic, partition }, from, call)
        return putJson(keys.of('offsets', partition), { offset } satisfies OffsetRecord)
      }),
    )
    await store.txn({ compare: then.map(({ key }) => isAbsent(key)), then }, call)
  }

  /** Takes a partition's owner key, unless it exists or the plan has changed, and starts to read at its offset. */
  async #claim(partition: number, view: GroupView): Promise<void> {
    const { store, keys, lease } = this.#parts
    const topic = this.#topic
    const { signal } = this.#ended
    const key = keys.of('owners', partition)
    const reads = [key, keys.of('offsets', partition)].map((each) => ({ op: 'range', key: each }) as const)
    const reply = await store.txn(
      {
        compare: [isAbsent(key), writtenAt(keys.plan, view.planRevision)],
        then: [putJson(key, { member: this.#id } satisfies OwnerRecord, lease.id), ...reads],
        else: reads,
      },
      { signal },
    )
    const [owner] = kvsOf(reply, -2)
    const [stored] = kvsOf(reply, -1)
    if (owner?.lease !== lease.id) return
    const parts = { ...this.#parts, of: { topic: topic.name, partition }, token: owner.createRevision }
    const offset = new GroupOffset(parts, stored)
    await offset.takeOver({ signal })
    if (signal.aborted) return await offset.close()
    const onEnd = (error: unknown): void => {
      this.owned.delete(partition)
      if (error !== undefined) this.#ended.abort(error)
      this.#changed.resolve()
    }
    const ownership = { partitions: topic.partitions, offset, commitTimer: this.#commitTimer, onEnd }
    this.owned.set(partition, new OwnedPartition({ ...parts, ...ownership }))
  }

  async #handOverAll(): Promise<void> {
    const owned = [...this.owned.values()]
    const left = Promise.all(owned.map((each) => each.leave()))
    await Promise.all(owned.map((each) => each.workEnded))
    await settledWithin(this.#parts.world, left, lastCommitMs)
  }

  #loseAll(reason: unknown): void {
    this.#planned = undefined
    for (const owned of this.owned.values()) owned.lose(reason)
  }
}
