import { anySignal } from '../../../core/base/any-signal.ts'
import { putJson } from '../../../core/block/key-operations.ts'
import { errorText } from '../../../core/base/error-text.ts'
import { jsonBytes } from '../../../core/base/json-bytes.ts'
import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import { textHash } from '../../../core/base/text-hash.ts'
import { loopFailed, reportFailure } from '../../../core/contracts/background-failure.ts'
import { untilTickMs } from '../../../core/contracts/beat.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { limitsOf } from '../../../core/contracts/store.ts'
import { traceOperation } from '../../../core/contracts/tracing.ts'
import { pause, pollUntil } from '../../../core/contracts/waiting.ts'
import { insist } from '../../../core/block/insist.ts'
import type { KeptLease } from '../../../core/leases/kept-lease.ts'
import { randomId } from '../../../core/block/names.ts'
import { type FiguresRecord, type OwnerRecord, partitionOf, sortable } from '../actor-keys.ts'
import {
  actorLimits,
  type ActorParts,
  builtIn,
  type Receiver,
  type Request,
  shownMethod,
} from '../actor-parts.ts'
import { hasLegacyHost, type LiveHost, type View } from '../directory.ts'
import type { Partition } from './cell.ts'
import type { TurnRules } from './draft.ts'
import { tellRoute, timerRoute } from './inbound-routes.ts'
import { LastCalls } from './last-calls.ts'
import { Monitors } from './monitors.ts'
import { Outbox } from './outbox.ts'
import { OwnerReads } from './owner-reads.ts'
import { planMoves } from './placement.ts'
import { Postman } from './postman.ts'
import { partitionMask, Receipts, receiptStepMs } from './receipts.ts'
import { quickMs, type Running, Stage } from './stage.ts'
import { Stragglers } from './stragglers.ts'
import { HostHomes } from './host-homes.ts'
import { claimPartitions, freePartitions } from './ownership.ts'
import { Relay } from './relay.ts'
import { Seat } from './seat.ts'
import { recallPartitions, recallStraggler } from './takeover.ts'
import type { Write } from './write.ts'

export interface TenureSettings {
  readonly idleMs: number
  readonly awakeMax: number
  readonly lingerMs: number | undefined
  readonly deliveryLingerMs: number
  readonly instance?: string | undefined
}

/** Between two steps of a handover to a joining host, and for each actor that the last step has put to sleep: it will wake over there. */
const stepMs = 500
const stepMsPerActor = 1
const stepMsMax = 10_000
/** A method that ends within this time is not worth leaving behind. */
const briefMs = 20
const pollMs = 5
const figuresMs = 2_000
/** A change of the awake actors by less than this share is published only every so many rounds. */
const smallChange = { share: 0.2, rounds: 15 }

/** A host for the time of one lease: it takes its share of the partitions, serves them, and hands them over. */
export class Tenure implements Receiver {
  readonly id: string
  readonly #parts: ActorParts
  readonly #lease: KeptLease
  readonly #instance: string | undefined
  readonly #ended = sharedAbortController()
  readonly #stage: Stage
  readonly #postmen: readonly [tells: Postman, timers: Postman, effects: Postman]
  readonly #stragglers: Stragglers
  readonly #monitors: Monitors
  readonly #reads: OwnerReads
  readonly #homes: HostHomes
  readonly #relay: Relay
  readonly #outbox: Outbox
  readonly #partitions = new Map<number, Partition>()
  /** The last token of each partition that was taken. The view may show it for a while after its release. */
  readonly #tokens = new Map<number, number>()
  readonly #pinning = new Set<Partition>()
  /** Actors that their former host has passed on, while their last receipt is read. */
  readonly #arriving = new Set<string>()
  #view: View | undefined
  #mask = ''
  #mailCount = 0
  #earlyCount = 0
  #isMoving = false
  #isReleasing = false
  #isLeaving = false
  #isClosed = false

  constructor(parts: ActorParts, lease: KeptLease, settings: TenureSettings) {
    const { idleMs, awakeMax, lingerMs, instance } = settings
    const { world, store } = parts
    const { signal } = this.#ended
    this.id = randomId(world)
    this.#parts = parts
    this.#lease = lease
    this.#instance = instance
    this.#homes = new HostHomes(parts, { host: this.id, lease: lease.id, signal })
    const reads = new OwnerReads(parts, this.#homes)
    this.#relay = new Relay(parts, reads)
    const rules: TurnRules = {
      ...parts,
      reads,
      limits: limitsOf(store.capabilities),
      checkLease: () => void (lease.isValid || this.end('its lease expired')),
      schema: () => this.#view?.schema,
      allowsRedoLogs: () =>
        this.#view?.hosts.every(({ methods }) => methods?.includes(builtIn.redo)) === true,
      partitionOf: (id) => partitionOf(id, this.#view?.owners.length ?? 1),
      nextOrder: ({ partition }) => `${sortable(partition.token)}.${sortable(++this.#mailCount)}.${this.id}`,
    }
    this.#reads = reads
    this.#monitors = new Monitors(parts, this.id)
    this.#stage = new Stage(parts, {
      host: this.id,
      lease,
      signal,
      reads,
      rules,
      awakeMax,
      lingerMs,
      mask: () => this.#mask,
      lost: (why) => this.end(why),
      discarded: (cell, keys) => this.#postmen[0].forget(cell, keys),
      stored: (write) => this.#onStored(write),
      upgrade: (partition, isAble) => this.#upgrade(partition, isAble),
    })
    this.#stragglers = new Stragglers(parts, { host: this.id, lease: lease.id, signal, stage: this.#stage })
    const post = { host: this.id, signal, lingerMs: settings.deliveryLingerMs, reads }
    const deleteWithNext = this.#stage.deleteWithNext.bind(this.#stage)
    this.#outbox = new Outbox(parts, { ...post, deleteWithNext }, this.#relay)
    this.#postmen = [
      new Postman(parts, post, tellRoute(parts, this.#stage)),
      new Postman(parts, post, timerRoute(parts, this.#stage)),
      new Postman(parts, post, this.#outbox),
    ]
    this.#startUpkeep(idleMs)
    lease.onLost((reason) => this.end(reason.message))
  }

  /** Its reason is a text. */
  get ended(): AbortSignal {
    return this.#ended.signal
  }

  get awake(): number {
    return this.#stage.awake
  }

  get partitions(): number {
    return this.#partitions.size
  }

  /** The running methods, as `ID.METHOD`. */
  get running(): string[] {
    return [...this.#stage.running].map(
      ({ cell, request }) => `${cell.id}.${shownMethod(request?.method ?? 'wake')}`,
    )
  }

  /** The store lists this host, and it has taken the free partitions that are its to take. */
  get isSettled(): boolean {
    const view = this.#view
    return (
      view?.hosts.some(({ id }) => id === this.id) === true && planMoves(view, this.id).claim.length === 0
    )
  }

  receive(request: Request, index: number, token: number): void {
    const partition = this.#partitions.get(index)
    // Callers of 0.1 and 0.2 take the create revision for the token, even of a permanent owner key.
    const isMeant = partition?.token === token || this.#view?.ownerKeys?.[index]?.createRevision === token
    if (partition === undefined || !isMeant || !partition.isOpen) return this.#stage.deliverLate(request)
    if (partition.elsewhere.size > 0 && partition.elsewhere.has(request.id)) return request.again(false)
    // Only a call that may have run before needs the receipts, so most calls are served while those are read.
    if (partition.early === undefined || (!request.isRepeat && request.key === undefined))
      return this.#stage.deliver(request, partition)
    if (partition.seat?.isStalled === true) return request.again(false)
    if (this.#earlyCount >= actorLimits.callsMax)
      return request.refuse(
        refusal(
          'overloaded',
          `${actorLimits.callsMax} calls are already waiting for actors to move to this host; retry later`,
        ),
      )
    this.#earlyCount++
    partition.early.push(request)
  }

  viewChanged(view: View): void {
    if (this.ended.aborted) return
    const wasListed = this.#view?.hosts.some(({ id }) => id === this.id) === true
    this.#view = view
    const isOusted =
      (wasListed && !view.hosts.some(({ id }) => id === this.id)) ||
      [...this.#partitions.values()].some(({ index, token }) => view.owners[index]?.token !== token)
    if (isOusted) return this.end('its lease expired, or its keys were deleted from the store')
    this.#monitors.viewChanged(view)
    this.#homes.viewChanged(view)
    if (view.homes !== undefined) {
      for (const postman of this.#postmen) postman.spread()
      for (const partition of this.#partitions.values()) this.#seat(partition)
    }
    if (hasLegacyHost(view) && [...this.#stage.running].some(({ cell }) => cell.extras?.fence !== undefined))
      return this.end('a host of an older Althing release joined during a handover')
    for (const partition of this.#partitions.values())
      for (const [id, token] of partition.elsewhere)
        if (view.finishing?.has(id) !== true) void this.#welcome(partition, id, token, view.revision)
    const gained: Partition[] = []
    for (const [index, owner] of view.owners.entries()) {
      if (owner?.host.id !== this.id || this.#tokens.get(index) === owner.token) continue
      gained.push({
        index,
        token: owner.token,
        receipts: new Receipts(textHash(this.id)),
        isOpen: !this.#isClosed,
        early: [],
        seat: undefined,
        unstoredCount: 0,
        elsewhere: new Map(),
      })
    }
    if (gained.length > 0) void this.#takeOver(gained, view)
    if (!this.#isMoving) void this.#move()
  }

  /**
   * Lets running methods finish until `cutoff` fires. If they take a while and another host can take over, `announce` runs
   * and the partitions move at once. Otherwise ending the lease frees them.
   */
  async leave(cutoff: AbortSignal, announce: () => Promise<unknown>): Promise<void> {
    const { world, kind } = this.#parts
    const { running, isQuick } = this.#stage
    const startMs = world.clock.monotonicMs()
    const lastCalls = (this.#stage.lastCalls = new LastCalls())
    let underWay = [...running]
    let closedMs = Infinity
    this.#isLeaving = true
    for (const postman of this.#postmen.slice(0, 2)) postman.stop()
    const isDone = (): boolean => {
      const nowMs = world.clock.monotonicMs()
      const { hosts = [] } = this.#view ?? {}
      const hasHeir =
        !hasLegacyHost({ hosts }) && hosts.some(({ id, isLeaving }) => id !== this.id && isLeaving !== true)
      // Without an heir, the partitions stay open for the calls that running methods make.
      if (!this.#isClosed && (hasHeir || !underWay.some((each) => running.has(each)))) {
        closedMs = nowMs
        // Methods that have started meanwhile get the same chance, but nothing else starts.
        underWay = [...running]
        if (hasHeir || lastCalls.isRestricted || underWay.length === 0) this.#closeAll()
        lastCalls.isRestricted = true
      }
      if (
        hasHeir &&
        running.size > 0 &&
        this.partitions > 0 &&
        !this.#isReleasing &&
        nowMs - startMs >= briefMs
      )
        void this.#release([...this.#partitions.keys()], announce)
      // A method that is always quick, and now is not, waits for a call to a closed partition.
      const isStuck = ({ cell, request }: Running): boolean =>
        !hasHeir &&
        nowMs - closedMs > quickMs &&
        cell.extras?.fence === undefined &&
        isQuick.get(request?.method ?? '') === true
      for (const each of running) if (!isStuck(each)) return false
      return true
    }
    await pollUntil(world, isDone, {
      everyMs: pollMs,
      timeoutMs: Infinity,
      signal: anySignal([cutoff, this.ended]),
    })
    this.#closeAll()
    if (running.size > 0)
      world.logger.log(
        'warn',
        'an actor host stopped before its methods ended; their changes are discarded',
        { actors: kind.name, count: running.size, methods: this.running.slice(0, 20) },
      )
    for (const each of running) this.#stage.abandon(each)
    await this.#until(() => this.#stage.isStored, this.#lease.ttlMs)
  }

  /** Stops at once. Callers repeat their unanswered calls at the next owner. */
  end(why: string): void {
    if (this.ended.aborted) return
    this.#ended.abort(why)
    this.#closeAll()
    for (const postman of this.#postmen) postman.stop()
    this.#partitions.clear()
    this.#stage.close()
    this.#monitors.close()
  }

  async #takeOver(partitions: readonly Partition[], view: View): Promise<void> {
    const byIndex = new Map(partitions.map((partition) => [partition.index, partition]))
    for (const [id, { token }] of view.finishing ?? [])
      byIndex.get(partitionOf(id, view.owners.length))?.elsewhere.set(id, token)
    // A straggler may have written after the claim, and be gone from this view already.
    this.#reads.saw(Math.max(view.revision ?? 0, ...partitions.map(({ token }) => token)))
    this.#mask = this.#maskOf([...this.#partitions.values(), ...partitions])
    for (const partition of partitions) {
      this.#partitions.set(partition.index, partition)
      this.#tokens.set(partition.index, partition.token)
      if (view.homes === undefined) this.#deliver(partition)
      else this.#seat(partition)
      if (partition.seat !== undefined) void this.#outbox.sweep(partition)
    }
    const serve = (partition: Partition): void => {
      const nowMs = this.#parts.world.clock.monotonicMs()
      for (const request of this.#takeEarly(partition)) {
        // A call that nobody awaits any more must not wake its actor.
        if (request.deadlineMs <= nowMs) request.again(false)
        else this.receive(request, partition.index, partition.token)
      }
    }
    await this.#traced('takeOver', () =>
      recallPartitions(this.#parts, this.#reads, partitions, this.#maskOf(partitions), serve),
    ).catch((error: unknown) => this.end(errorText(error)))
  }

  #seat(partition: Partition): void {
    partition.seat ??= new Seat(this.#parts, this.#homes, partition, () => this.#deliver(partition))
    if (!partition.seat.isCurrent) void partition.seat.find()
  }

  /** Looks for the partition's tells, timers and effects. */
  #deliver(partition: Partition): void {
    if (!partition.isOpen) return
    for (const postman of this.#postmen) postman.open(partition)
    if (partition.seat !== undefined || this.#view?.hasRelays === true) void this.#relay.open(partition)
  }

  #onStored({ cell: { partition }, values, revision }: Write): void {
    const { keys } = this.#parts.kind
    for (const [key, value] of values) {
      if (value === undefined || !key.startsWith(keys.root)) continue
      const isSpread = partition.seat !== undefined
      const stored = isSpread && key.startsWith(keys.mail) ? keys.inHome(partition.index, key) : key
      if (!isSpread) this.#postmen[2].stored(partition, key, value, revision)
      else if (stored !== key) this.#relay.ring(partition, stored)
      else for (const postman of this.#postmen) postman.stored(partition, key, value, revision)
    }
  }

  /** Takes over an actor that stayed behind at a former owner. */
  async #welcome(partition: Partition, id: string, token: number, revision = 0): Promise<void> {
    const name = `${partition.token}/${id}`
    if (this.#arriving.has(name)) return
    this.#arriving.add(name)
    this.#reads.saw(revision)
    try {
      await recallStraggler(this.#parts, this.#reads, partition, id, token)
    } catch (error) {
      if (partition.seat?.isReleased !== true) return this.end(errorText(error))
    }
    this.#arriving.delete(name)
    partition.elsewhere.delete(id)
    this.#deliver(partition)
  }

  /** Pins the partition to a host with newer code. The pin ends with this host, so a rolling deploy leaves none. */
  #upgrade(partition: Partition, isAble: (host: LiveHost) => boolean): boolean {
    const { store, world, kind } = this.#parts
    const able = this.#view?.hosts.filter((host) => host.isLeaving !== true && isAble(host)) ?? []
    const host = able[partition.index % able.length]?.id
    if (host === undefined) return false
    if (this.#pinning.has(partition) || this.#view?.pins?.get(partition.index) === host) return true
    this.#pinning.add(partition)
    void store
      .txn({
        then: [putJson(kind.keys.pins + partition.index, { host } satisfies OwnerRecord, this.#lease.id)],
      })
      .catch((error: unknown) =>
        reportFailure(world, 'could not move actors to a newer host', error, { actors: kind.name }),
      )
      .finally(() => this.#pinning.delete(partition))
    return true
  }

  #closeAll(): void {
    this.#isClosed = true
    for (const partition of this.#partitions.values()) this.#close(partition)
  }

  #takeEarly(partition: Partition): readonly Request[] {
    const { early = [] } = partition
    partition.early = undefined
    this.#earlyCount -= early.length
    return early
  }

  #close(partition: Partition): void {
    partition.isOpen = false
    for (const request of this.#takeEarly(partition)) request.again(false)
  }

  /** Claims and releases until the view asks for nothing more. A claim counts only once the view shows it, so its outcome need not be known. */
  async #move(): Promise<void> {
    const { world, kind } = this.#parts
    this.#isMoving = true
    while (this.#view !== undefined && !this.ended.aborted && !this.#isLeaving) {
      const view = this.#view
      const { claim, release } = planMoves(view, this.id)
      if (claim.length + release.length === 0) break
      const { awake } = this
      try {
        if (claim.length > 0)
          await claimPartitions(
            this.#parts,
            view,
            claim,
            { host: this.id, instance: this.#instance },
            this.#lease.id,
          )
        else await this.#traced('handOver', () => this.#release(release))
      } catch (error) {
        await loopFailed(world, this.ended, 'could not rebalance actors', error, { actors: kind.name })
      }
      // A host that has just released may have to claim at once, if another one dies.
      const isDue = (): boolean =>
        this.#view !== view &&
        (claim.length > 0 ||
          this.#view?.pins?.size !== view.pins?.size ||
          planMoves(this.#view ?? view, this.id).claim.length > 0)
      const sleptMs = claim.length > 0 ? 0 : (awake - this.awake) * stepMsPerActor
      const timeoutMs = Math.min(stepMsMax, Math.max(stepMs, sleptMs))
      await pollUntil(world, isDue, { everyMs: pollMs, timeoutMs, signal: this.ended })
    }
    this.#isMoving = false
  }

  async #release(indexes: readonly number[], announce?: () => Promise<unknown>): Promise<void> {
    const { store, world } = this.#parts
    const fail = (error: unknown): void => this.end(errorText(error))
    // Stragglers that are left behind before the type is spread have no fence in a home.
    const unfenced = Number(this.#view?.homes === undefined)
    let passing: Promise<void> | undefined
    this.#homes.unfencedCount += unfenced
    this.#isReleasing = true
    try {
      if (announce !== undefined) await insist(world, this.ended, announce)
      const wanted = indexes
        .flatMap((index) => this.#partitions.get(index) ?? [])
        .filter(({ early, seat }) => early === undefined && seat?.isStalled !== true)
      const { partitions, stragglers } = await this.#drain(
        wanted.slice(0, limitsOf(store.capabilities).txnOperationsMax),
      )
      if (this.ended.aborted || partitions.length === 0) return
      for (const partition of partitions) {
        const { index, seat } = partition
        if (seat !== undefined) seat.isReleased = true
        for (const postman of this.#postmen) postman.release(partition)
        this.#partitions.delete(index)
      }
      await this.#stage.dropAll(partitions)
      await freePartitions(this.#parts, this.ended, partitions)
      this.#mask = this.#maskOf(this.#partitions.values())
      passing = this.#stragglers.passOn(stragglers).catch(fail)
    } catch (error) {
      fail(error)
    } finally {
      this.#isReleasing = false
      void Promise.resolve(passing).then(() => (this.#homes.unfencedCount -= unfenced))
    }
  }

  /** Closes partitions, and returns those that can move: only their stragglers will store anything more. */
  async #drain(wanted: readonly Partition[]) {
    const isLegacy = hasLegacyHost(this.#view ?? { hosts: [] })
    const own = (): Running[] =>
      [...this.#stage.running].filter(({ cell }) => wanted.includes(cell.partition))
    const without = (busy: readonly Running[]) => (partition: Partition) =>
      !busy.some(({ cell }) => cell.partition === partition)
    // A host of 0.2 cannot wait for stragglers, so it gets a partition only between its slow methods.
    const underWay = isLegacy ? own() : []
    const slow = (): Running[] => underWay.filter((each) => this.#stage.running.has(each))
    await this.#until(() => slow().length === 0, quickMs)
    const closed = wanted.filter(without(slow()))
    for (const partition of closed) this.#close(partition)
    const methods = (): Running[] =>
      own().filter(({ cell, turn }) => turn !== undefined && !cell.partition.isOpen)
    await this.#until(() => methods().length === 0, isLegacy ? quickMs : briefMs)
    const cells = [...new Set(methods().map(({ cell }) => cell))]
    const isKept = cells.length === 0 || (await this.#stragglers.keep(cells))
    const partitions = isKept ? closed : closed.filter(without(methods()))
    for (const partition of closed) {
      if (partitions.includes(partition) || this.#isClosed) continue
      partition.isOpen = true
      this.#deliver(partition)
    }
    // Writes to a stalled home need no waiting for: the next owner fences them before it reads.
    const isDone = ({ unstoredCount, seat }: Partition): boolean =>
      unstoredCount === 0 || (seat?.isStalled === true && this.#homes.unfencedCount === 0)
    await this.#until(() => partitions.every(isDone), Infinity)
    return { partitions, stragglers: isKept ? cells : [] }
  }

  #until(isSo: () => boolean, timeoutMs: number): Promise<boolean> {
    return pollUntil(this.#parts.world, isSo, { everyMs: pollMs, timeoutMs, signal: this.ended })
  }

  #startUpkeep(idleMs: number): void {
    const tickMs = Math.min(1_000, idleMs / 4, Math.max(10, this.#parts.kind.timeoutMs / 4))
    let ticks = 0
    void this.#every(tickMs, () => {
      if (++ticks % Math.round(1_000 / tickMs) === 0) for (const postman of this.#postmen) postman.tick()
      this.#stage.tick(Math.ceil(idleMs / tickMs))
    })
    void this.#every(receiptStepMs, () => this.#stage.ageReceipts(this.#partitions.values()), false)
    void this.#publishFigures()
  }

  #maskOf(partitions: Iterable<Partition>): string {
    return partitionMask(partitions, this.#view?.owners.length ?? 1)
  }

  async #publishFigures(): Promise<void> {
    const { store, kind } = this.#parts
    let published = 0
    let rounds = 0
    await this.#every(figuresMs, async () => {
      const { awake } = this
      const isSmall = Math.abs(awake - published) < published * smallChange.share
      if (awake === published || (isSmall && ++rounds % smallChange.rounds !== 0)) return
      const value = jsonBytes({ awake } satisfies FiguresRecord)
      const put = { op: 'put', key: kind.keys.figures + this.id, value, lease: this.#lease.id } as const
      published = await store.txn({ then: [put] }).then(
        () => awake,
        () => -1,
      )
    })
  }

  /** Aligned work shares its wake-ups, but after a stall its next pause can be short. */
  async #every(ms: number, work: () => unknown, isAligned = ms % 1_000 === 0): Promise<void> {
    const { world } = this.#parts
    for (;;) {
      await pause(world, isAligned ? untilTickMs(world.clock, ms) : ms, this.ended)
      if (this.ended.aborted) return
      await work()
    }
  }

  #traced(step: string, work: () => Promise<void>): Promise<void> {
    return traceOperation({ name: `althing.actors.${step}`, subject: this.#parts.kind.name }, work)
  }
}
