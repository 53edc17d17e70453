import { inHandlerContext } from '../../core/block/handler-context.ts'
import { withAnySignal } from '../../core/base/any-signal.ts'
import { detached } from '../../core/base/async-context.ts'
import { isPermanent, reportFailure } from '../../core/contracts/background-failure.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import {
  assertKnownOptions,
  callNames,
  callOptions,
  refuseFence,
  replaces,
} from '../../core/contracts/known-options.ts'
import type { CallOptions, KeyValue, Store } from '../../core/contracts/store.ts'
import { abortedError, keepingAlive, pause, untilAborted } from '../../core/contracts/waiting.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import { randomId, shortText } from '../../core/block/names.ts'
import { followRange, type RangeState } from '../../core/block/range-follower.ts'
import { Service, type ServiceOptions } from '../../core/block/service.ts'
import { cronDefinition, statedSchedule } from './cron-definition.ts'
import { cronSchedules, definitionAmong, definitionOf } from './cron-declarations.ts'
import { clocksPrefix, cronRange, declaredPrefix } from './cron-keys.ts'
import { CronOffice } from './cron-office.ts'
import { CronParticipant, type CronView } from './cron-participant.ts'
import {
  type CronOverview,
  type CronRecord,
  type CronSchedule,
  type ScheduleOptions,
  type CronPending,
} from './cron-types.ts'
import { Declarer } from './declared-schedules.ts'
import { AgreedClock, beaconClock } from './instance-clocks.ts'
import { type Listing, listing } from '../../core/contracts/listing.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'

const minRecheckMs = 1_000

/** The guarantees that this block requires of the engine. */
export const cronRequirements: Requirements = {
  recipe: 'cron',
  needs: ['linearizable', 'lease-survives-failover', 'server-time', 'fencing', 'watch-resume'],
}

export interface CronServiceOptions extends ServiceOptions {
  /** This instance's name in the history, of at most 256 characters. Default: a random name. */
  readonly instance?: string
}

/**
 * Distributed cron. Every instance registers the same schedule, and only one claims each occurrence, even if their
 * clocks differ. Each run has a fencing token, and its `lost` signal fires before another instance can take over.
 */
export class CronService extends Service {
  readonly #instance: string
  readonly #id: string
  readonly #clockKey: string
  readonly #clock: AgreedClock
  readonly #participants = new Set<CronParticipant>()
  readonly #view: { kvs: ReadonlyMap<string, KeyValue> | undefined } = { kvs: undefined }
  /** Ends the pause after the store has refused the watch, so that a new schedule gets its answer at once. */
  #recheck = new AbortController()
  #following: Promise<unknown> | undefined
  #declarer: Declarer | undefined

  constructor(options: CronServiceOptions) {
    super('cron', cronRequirements, options)
    const { world } = this
    const id = randomId(world)
    this.#instance = shortText('instance', options.instance, 256) ?? id
    this.#id = id
    this.#clockKey = clocksPrefix + id
    this.#clock = new AgreedClock(world.clock, this.#clockKey)
  }

  /**
   * Registers this instance to run a schedule. An option that any running instance sets applies to all.
   * Where two set different values, the most recently registered applies.
   * It waits through store outages.
   * @throws `conflict` if this instance already registered the name, `invalid-argument`, `aborted` or
   * `closed`.
   *
   * @example
   * ```ts
   * await althing.cron.schedule({ name: 'report', schedule: '0 3 * * *', run: ({ id }) => console.log(id) })
   * ```
   */
  async schedule(options: ScheduleOptions): Promise<CronSchedule> {
    const stated = statedSchedule(options)
    const { name, signal } = options
    const run = inHandlerContext(this.world, options.run)
    if (signal?.aborted === true) throw abortedError(signal)
    // With `replace`, first stop this instance's earlier registrations of the name.
    while (replaces(options)) {
      const old = this.#participantIn(name)
      if (old === undefined) break
      // Stopping the old participant sooner would fail the call that is still registering it.
      await untilAborted(Promise.allSettled([old.installed]), signal)
      void old.stop()
    }
    this.assertOpen()
    if (this.#participantIn(name) !== undefined) throw alreadyRegistered(name)
    // Only a serverless client has `shifts`.
    const { shifts } = this.world
    if (shifts === undefined) detached(() => this.#start())
    const { view, read } = shifts === undefined ? { view: this.#view, read: undefined } : readView(this.store)
    const identity = { id: this.#id, name, stated }
    const participant = new CronParticipant({
      store: this.store,
      world: this.world,
      keeper: this.keeper,
      clock: this.#clock,
      view,
      instance: this.#instance,
      ...identity,
      isTtlGiven: options.ttl !== undefined,
      run,
    })
    this.#participants.add(participant)
    this.held.set(participant, () => participant.close())
    const declared = { ...definitionOf(name, cronDefinition(stated)), stated }
    // The declarer calls back if the store has a definition that no running instance declares any more.
    this.#declarer?.declare(declared, (hash) =>
      this.#office.redefine(
        name,
        definitionAmong(this.#view.kvs, identity),
        (stored) => definitionOf(name, stored).hash === hash,
        this.#clock,
      ),
    )
    const running =
      shifts && read ? participant.startInShifts(shifts, read) : detached(() => participant.start())
    void running.then(() => {
      if (this.#participantIn(name) === undefined) this.#declarer?.withdraw(name)
      this.held.delete(participant)
      this.#participants.delete(participant)
    })
    const stop = (): Promise<void> => keepingAlive(this.world, participant.stop())
    try {
      await keepingAlive(this.world, untilAborted(participant.installed, signal))
    } catch (error) {
      await stop()
      throw error
    }
    return { name, nextMs: () => participant.nextMs(), stop, close: stop, [Symbol.asyncDispose]: stop }
  }

  /** Lists all schedules by name, with their running and queued runs and next occurrence. */
  list(options: CallOptions = {}): Listing<CronOverview> {
    return listing(async () => await this.#office.list(callOptions(options)))
  }

  /**
   * Returns a schedule's recent runs, newest first.
   * @throws `not-found` if the schedule does not exist.
   */
  history(name: string, options: CallOptions & { readonly limit?: number } = {}): Listing<CronRecord> {
    return listing(
      async () => await this.#office.history(name, callOptions(options, ['limit', ...callNames])),
    )
  }

  /**
   * Pauses a schedule on all instances. Occurrences during the pause do not count as missed. Rejects with
   * `not-found` for an unknown name.
   */
  async pause(name: string, options: { readonly by?: string; readonly reason?: string } = {}): Promise<void> {
    refuseFence(options)
    assertKnownOptions(options, ['by', 'reason'])
    await this.#office.pause(name, { by: options.by ?? this.#instance, reason: options.reason })
  }

  /** Resumes a schedule from its next occurrence. Rejects with `not-found` for an unknown name. */
  async resume(name: string): Promise<void> {
    await this.#office.resume(name, this.#clock.startMs())
  }

  /**
   * Queues one extra run, even if the schedule is paused, and returns its id.
   * @throws `not-found` for an unknown name, or `overloaded` if too many runs are queued.
   *
   * @example
   * ```ts
   * await althing.cron.runNow('report')
   * ```
   */
  async runNow(name: string): Promise<string> {
    return await this.#office.runNow(name, this.#clock.nowMs())
  }

  /**
   * Queues a run again that did not succeed, with the same `id` and `scheduledMs`, and its attempts reset.
   * Returns the queued run. With `dryRun`, it changes nothing.
   * @throws `not-found` unless the history has the run, or `conflict` if it has succeeded or is unfinished.
   */
  async replay(name: string, id: string, options: { readonly dryRun?: boolean } = {}): Promise<CronPending> {
    assertKnownOptions(options, ['dryRun'])
    return await this.#office.replay(name, id, options.dryRun === true)
  }

  /** Deletes a schedule and its history, which stops it on all instances. Returns whether it existed. */
  async remove(name: string): Promise<boolean> {
    const participant = this.#participantIn(name)
    const removal = this.#office.remove(name)
    participant?.expectRemoval(removal)
    const isRemoved = await removal
    void participant?.stop(`schedule "${name}" was removed`)
    return isRemoved
  }

  /** Starts no more runs, and waits for those in flight on this instance. */
  async drain(): Promise<void> {
    await Promise.all([...this.#participants].map((each) => each.stop()))
  }

  protected override get atWork(): Iterable<object> {
    return this.#participants
  }

  get #office(): CronOffice {
    this.assertOpen()
    return new CronOffice(this.store, this.world)
  }

  #participantIn(name: string): CronParticipant | undefined {
    return [...this.#participants].find((each) => each.takesPartIn(name))
  }

  /** Starts the watch, the clock reports and the declaration, which all schedules of this instance share. */
  #start(): void {
    this.#recheck.abort()
    if (this.#following !== undefined) return
    const { store, world, keeper, closing: signal } = this
    const parts = { store, world, keeper, clock: this.#clock }
    const following = this.#follow()
    const beacon = beaconClock({ ...parts, key: this.#clockKey, instance: this.#instance }, signal)
    const key = declaredPrefix + this.#id
    const view = () => this.#view.kvs && cronSchedules(this.#view.kvs, world.clock.wallMs())
    this.#declarer = new Declarer({ ...parts, program: this.#instance, key, view }, signal)
    this.#following = Promise.all([following, beacon, this.#declarer.closed])
    this.held.set(this.#view, () => this.#following)
  }

  /**
   * Watches cron's keys for all participants. A permanent error, such as a denial, fails only pending registrations.
   */
  async #follow(): Promise<void> {
    const { store, world, closing: signal } = this
    const onState = ({ kvs, changed }: RangeState): void => {
      this.#view.kvs = kvs
      this.#clock.observe(kvs, changed === undefined)
      for (const participant of this.#participants) participant.onView()
    }
    while (!signal.aborted) {
      try {
        await followRange({ store, world, range: cronRange, signal, onState })
      } catch (error) {
        const message =
          'could not watch the cron schedules in the store; this process may miss runs until the error is fixed'
        const delayMs = Math.max(minRecheckMs, reportFailure(world, message, error))
        if (!isPermanent(error)) {
          for (const participant of this.#participants) participant.fail(error)
          return
        }
        for (const participant of this.#participants) participant.refuse(error)
        this.#recheck = new AbortController()
        await withAnySignal([signal, this.#recheck.signal], (either) => pause(world, delayMs, either))
      }
    }
  }
}

/** A serverless client has no watch, so each schedule reads cron's keys itself. */
function readView(store: Store): { view: CronView; read: (signal: AbortSignal) => Promise<void> } {
  const view: { kvs: CronView['kvs'] } = { kvs: undefined }
  const read = async (signal: AbortSignal): Promise<void> => {
    const { kvs } = await readWholeRange(store, cronRange, { signal })
    view.kvs = new Map(kvs.map((kv) => [kv.key, kv]))
  }
  return { view, read }
}

function alreadyRegistered(name: string): AlthingError {
  return refusal(
    'conflict',
    `this instance has already registered schedule "${name}"; stop it first, or pass replace: true`,
    { name },
  )
}
