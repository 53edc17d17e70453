import { inHandlerContext } from '../../core/block/handler-context.ts'
import { withAnySignal } from '../../core/base/any-signal.ts'
import { detached } from '../../core/base/async-context.ts'
import { isPermanent, reportFailure } from '../../core/contracts/background-failure.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import { refuseFence } from '../../core/contracts/known-options.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { abortedError, keepingAlive, pause, untilAborted } from '../../core/contracts/waiting.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import { randomId, shortText } from '../../core/block/names.ts'
import { followRange, type RangeState } from '../../core/block/range-follower.ts'
import { Service, type ServiceOptions } from '../../core/block/service.ts'
import { cronDefinition } from './cron-definition.ts'
import { clocksPrefix, cronRange } from './cron-keys.ts'
import { CronOffice } from './cron-office.ts'
import { CronParticipant } from './cron-participant.ts'
import type { CronOverview, CronRecord, CronSchedule, ScheduleOptions } from './cron-types.ts'
import { AgreedClock, beaconClock } from './instance-clocks.ts'

const minRecheckMs = 1_000

/** The guarantees that this block requires of the engine. */
export const cronRequirements: Requirements = {
  recipe: 'cron',
  needs: ['linearizable', 'lease-survives-failover', 'server-time', 'fencing', 'watch-resume'],
}

export interface CronServiceOptions extends ServiceOptions {
  /** Who this is, for the history: at most 256 characters. Default: drawn at random. */
  readonly instance?: string
}

/**
 * Schedules whose occurrences are run once for all instances that share the store: each instance registers the same schedule, and nobody has to think of
 * locks.
 *
 * - An occurrence is claimed in the store by its scheduled time, and never again, whatever the clocks show.
 * - Due is what is due by the clock that the instances agree on ({@link AgreedClock}).
 * - A run has a fencing token; its `lost` fires before it can be given to another.
 */
export class CronService extends Service {
  readonly #instance: string
  readonly #clockKey: string
  readonly #clock: AgreedClock
  readonly #participants = new Set<CronParticipant>()
  readonly #view: { kvs: ReadonlyMap<string, KeyValue> | undefined } = { kvs: undefined }
  /** Ends the pause after a refusal, so that a new schedule gets its answer at once. */
  #recheck = new AbortController()
  #following: Promise<unknown> | undefined

  constructor(options: CronServiceOptions) {
    super('cron', cronRequirements, options)
    const { world } = this
    const id = randomId(world)
    this.#instance = shortText('instance', options.instance, 256) ?? id
    this.#clockKey = clocksPrefix + id
    this.#clock = new AgreedClock(world.clock, this.#clockKey)
  }

  /**
   * Takes part in a schedule, and makes it what the options say: what is registered last holds for all instances. Resolves once it stands in the store, waiting
   * through outages. Rejects with `invalid-argument`, `conflict` (this instance takes part in one of that name already), `aborted`, `closed`, and what the store
   * refuses for good.
   */
  async schedule(options: ScheduleOptions): Promise<CronSchedule> {
    const definition = cronDefinition(options)
    const { name, signal } = options
    const run = inHandlerContext(this.world, options.run)
    if (signal?.aborted === true) throw abortedError(signal)
    this.assertOpen()
    if (this.#participantIn(name) !== undefined) throw takesPartAlready(name)
    detached(() => this.#start())
    const participant = new CronParticipant({
      store: this.store,
      world: this.world,
      keeper: this.keeper,
      clock: this.#clock,
      view: this.#view,
      instance: this.#instance,
      name,
      definition,
      run,
    })
    this.#participants.add(participant)
    this.held.set(participant, () => participant.close())
    void detached(() => participant.start()).then(() => {
      this.held.delete(participant)
      this.#participants.delete(participant)
    })
    const end = (): Promise<void> => keepingAlive(this.world, participant.stop())
    try {
      await keepingAlive(this.world, untilAborted(participant.installed, signal))
    } catch (error) {
      await end()
      throw error
    }
    return { name, nextMs: () => participant.nextMs(), stop: end, close: end, [Symbol.asyncDispose]: end }
  }

  /** Every schedule of the store, by name, with what runs, what waits and when it is due next. */
  async list(options: { readonly signal?: AbortSignal } = {}): Promise<readonly CronOverview[]> {
    return await this.#office.list(options)
  }

  /** The last records of a schedule, newest first. `not-found` when there is no such schedule. */
  async history(
    name: string,
    options: { readonly limit?: number; readonly signal?: AbortSignal } = {},
  ): Promise<readonly CronRecord[]> {
    return await this.#office.history(name, options)
  }

  /** From now on nothing of it is started, until it is resumed; what comes meanwhile is not missed. `not-found`. */
  async pause(name: string, options: { readonly by?: string; readonly reason?: string } = {}): Promise<void> {
    refuseFence(options)
    await this.#office.pause(name, { by: options.by ?? this.#instance, reason: options.reason })
  }

  /** Goes on with the first occurrence after this moment. `not-found`. */
  async resume(name: string): Promise<void> {
    await this.#office.resume(name, this.#clock.nowMs())
  }

  /**
   * One run as soon as those that wait have run, also of a schedule that is paused; on whichever instance takes it. Returns its id. `not-found`, and `overloaded`
   * when as many wait as may.
   */
  async runNow(name: string): Promise<string> {
    return await this.#office.runNow(name, this.#clock.nowMs())
  }

  /** Takes it out of the store, with its history; instances that take part stop. False when there was none. */
  async remove(name: string): Promise<boolean> {
    const participant = this.#participantIn(name)
    const isRemoved = await this.#office.remove(name)
    void participant?.stop(`schedule "${name}" was removed`)
    return isRemoved
  }

  /** Starts no more runs, and waits for those under way on this instance. */
  async drain(): Promise<void> {
    await Promise.all([...this.#participants].map((each) => each.stop()))
  }

  protected override get atWork(): Iterable<object> {
    return [{ drain: () => this.drain() }]
  }

  get #office(): CronOffice {
    this.assertOpen()
    return new CronOffice(this.store, this.world)
  }

  #participantIn(name: string): CronParticipant | undefined {
    return [...this.#participants].find((each) => each.takesPartIn(name))
  }

  /** One watch and one clock for all schedules. */
  #start(): void {
    this.#recheck.abort()
    if (this.#following !== undefined) return
    const { store, world, keeper, closing: signal } = this
    const parts = { store, world, keeper }
    const following = this.#follow()
    const beacon = beaconClock({ ...parts, key: this.#clockKey, instance: this.#instance }, signal)
    this.#following = Promise.all([following, beacon])
    this.held.set(this.#view, () => this.#following)
  }

  async #follow(): Promise<void> {
    const { store, world, closing: signal } = this
    const onState = ({ kvs }: RangeState): void => {
      this.#view.kvs = kvs
      this.#clock.observe(kvs)
      for (const participant of this.#participants) participant.onView()
    }
    while (!signal.aborted) {
      try {
        await followRange({ store, world, range: cronRange, signal, onState })
      } catch (error) {
        const delayMs = Math.max(minRecheckMs, reportFailure(world, 'could not watch schedules', error))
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

function takesPartAlready(name: string): AlthingError {
  return refusal('conflict', `this instance takes part in schedule "${name}" already: stop that first`, {
    name,
  })
}
