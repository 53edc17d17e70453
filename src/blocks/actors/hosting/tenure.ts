import { errorText } from '../../../core/base/error-text.ts'
import { jsonBytes } from '../../../core/base/json-bytes.ts'
import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import { textHash } from '../../../core/base/text-hash.ts'
import { loopFailed } from '../../../core/contracts/background-failure.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { limitsOf } from '../../../core/contracts/store.ts'
import { traceOperation } from '../../../core/contracts/tracing.ts'
import { pause, pollUntil } from '../../../core/contracts/waiting.ts'
import { insist } from '../../../core/block/insist.ts'
import type { KeptLease } from '../../../core/leases/kept-lease.ts'
import { randomId } from '../../../core/block/names.ts'
import { type FiguresRecord, type OwnerRecord, partitionOf } from '../actor-keys.ts'
import { actorLimits, type ActorParts, type Receiver, type Request } from '../actor-parts.ts'
import type { View } from '../directory.ts'
import type { Cell, Partition } from './cell.ts'
import { Monitors } from './monitors.ts'
import { OwnerReads } from './owner-reads.ts'
import { planMoves } from './placement.ts'
import { Postman } from './postman.ts'
import { recallReceipts, Receipts, receiptStepMs } from './receipts.ts'
import { Stage } from './stage.ts'

export interface TenureSettings {
  readonly idleMs: number
  readonly awakeMax: number
  readonly lingerMs: number
}

/** Between two steps of a handover to a joining host, and for each actor that the last step has put to sleep: it will wake over there. */
const stepMs = 500
const stepMsPerActor = 1
const stepMsMax = 10_000
/** How long methods may go on after their partition has closed. */
const graceMs = 500
const pollMs = 5
const figuresMs = 2_000

/** A host for the time of one lease: it takes its share of the partitions, serves them, and hands them over. */
export class Tenure implements Receiver {
  readonly id: string
  readonly #parts: ActorParts
  readonly #lease: KeptLease
  readonly #ended = sharedAbortController()
  readonly #stage: Stage
  readonly #postman: Postman
  readonly #monitors: Monitors
  readonly #reads: OwnerReads
  readonly #partitions = new Map<number, Partition>()
  /** The last token of each partition that was taken. The view may show it for a while after its release. */
  readonly #tokens = new Map<number, number>()
  /** Released partitions for which the store may hold receipts of this host. */
  readonly #withReceipts = new Set<number>()
  #view: View | undefined
  #mailCount = 0
  #earlyCount = 0
  #isMoving = false
  #isLeaving = false

  constructor(parts: ActorParts, lease: KeptLease, { idleMs, awakeMax, lingerMs }: TenureSettings) {
    const { world, store, kind } = parts
    const { signal } = this.#ended
    this.id = randomId(world)
    this.#parts = parts
    this.#lease = lease
    const { valueBytesMax } = limitsOf(store.capabilities)
    const rules = { kind, valueBytesMax, mailKey: (from: Cell, to: string) => this.#mailKey(from, to) }
    const reads = new OwnerReads(parts, signal)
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
      lost: (why) => this.end(why),
    })
    this.#postman = new Postman(parts, { signal, lingerMs, reads }, (request, partition) =>
      this.#stage.deliver(request, partition),
    )
    const tickMs = Math.min(1_000, idleMs / 4)
    void this.#every(tickMs, () => this.#stage.tick(Math.ceil(idleMs / tickMs)))
    void this.#every(receiptStepMs, () => {
      for (const { receipts } of this.#partitions.values()) receipts.age()
    })
    void this.#publishFigures()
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

  /** The store lists this host, and it has taken the free partitions that are its to take. */
  get isSettled(): boolean {
    const view = this.#view
    return (
      view?.hosts.some(({ id }) => id === this.id) === true && planMoves(view, this.id).claim.length === 0
    )
  }

  receive(request: Request, index: number, token: number): void {
    const partition = this.#partitions.get(index)
    if (partition?.token !== token || !partition.isOpen) return request.again(false)
    // Only a call that may have run before needs the receipts, so most calls are served while those are read.
    if (partition.early === undefined || (!request.isRepeat && request.key === undefined))
      return this.#stage.deliver(request, partition)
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
    if (isOusted) return this.end('its keys are gone from the store')
    this.#monitors.viewChanged(view)
    if (this.#isLeaving) return
    const gained: Partition[] = []
    for (const [index, owner] of view.owners.entries()) {
      if (owner?.host.id !== this.id || this.#tokens.get(index) === owner.token) continue
      gained.push({
        index,
        token: owner.token,
        receipts: new Receipts(textHash(this.id)),
        isOpen: true,
        early: [],
        unstoredCount: 0,
      })
    }
    if (gained.length > 0) void this.#takeOver(gained)
    if (!this.#isMoving) void this.#move()
  }

  /** Finishes the calls under way. Ending the lease then frees all partitions at once. */
  async leave(): Promise<void> {
    this.#isLeaving = true
    await this.#drain([...this.#partitions.values()], this.#lease.ttlMs)
  }

  /** Stops at once. Callers repeat their unanswered calls at the next owner. */
  end(why: string): void {
    if (this.ended.aborted) return
    this.#ended.abort(why)
    for (const partition of this.#partitions.values()) this.#close(partition)
    this.#partitions.clear()
    this.#stage.close()
    this.#monitors.close()
  }

  async #takeOver(partitions: readonly Partition[]): Promise<void> {
    const stranger = partitions.some(({ index }) => this.#withReceipts.has(index)) ? undefined : this.id
    for (const partition of partitions) {
      this.#partitions.set(partition.index, partition)
      this.#tokens.set(partition.index, partition.token)
      this.#reads.saw(partition.token)
      this.#postman.open(partition)
    }
    const wanted = new Map(partitions.map(({ index, receipts }) => [index, receipts]))
    try {
      await this.#traced('takeOver', () => recallReceipts(this.#parts, wanted, stranger, this.ended))
    } catch (error) {
      return this.end(errorText(error))
    }
    for (const partition of partitions)
      for (const request of this.#takeEarly(partition))
        this.receive(request, partition.index, partition.token)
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
        if (claim.length > 0) await this.#claim(claim)
        else await this.#traced('handOver', () => this.#release(release))
      } catch (error) {
        await loopFailed(world, this.ended, 'could not rebalance actors', error, { actors: kind.name })
      }
      // A host that has just released may have to claim at once, if another one dies.
      const isDue = (): boolean =>
        this.#view !== view && (claim.length > 0 || planMoves(this.#view ?? view, this.id).claim.length > 0)
      const sleptMs = claim.length > 0 ? 0 : (awake - this.awake) * stepMsPerActor
      const timeoutMs = Math.min(stepMsMax, Math.max(stepMs, sleptMs))
      await pollUntil(world, isDue, { everyMs: pollMs, timeoutMs, signal: this.ended })
    }
    this.#isMoving = false
  }

  async #claim(indexes: readonly number[]): Promise<void> {
    const { store, kind } = this.#parts
    const { txnOperationsMax } = limitsOf(store.capabilities)
    const keys = indexes.slice(0, txnOperationsMax).map((index) => kind.keys.owner(index))
    const value = jsonBytes({ host: this.id } satisfies OwnerRecord)
    await store.txn({
      compare: keys.map((key) => ({ target: 'version', key, op: '=', value: 0 })),
      then: keys.map((key) => ({ op: 'put', key, value, lease: this.#lease.id })),
    })
  }

  async #release(indexes: readonly number[]): Promise<void> {
    const { txnOperationsMax } = limitsOf(this.#parts.store.capabilities)
    const partitions = indexes
      .slice(0, txnOperationsMax)
      .flatMap((index) => this.#partitions.get(index) ?? [])
    if (partitions.length === 0) return
    await this.#drain(partitions, Infinity)
    if (this.ended.aborted) return
    for (const { index, receipts } of partitions) {
      this.#partitions.delete(index)
      if (!receipts.isEmpty) this.#withReceipts.add(index)
    }
    this.#stage.dropAll(partitions)
    try {
      // If one of the keys has gone already, the others must still be freed.
      if (!(await this.#free(partitions))) for (const partition of partitions) await this.#free([partition])
    } catch (error) {
      this.end(errorText(error))
    }
  }

  async #free(partitions: readonly Partition[]): Promise<boolean> {
    const { store, world, kind } = this.#parts
    const owned = partitions.map(({ index, token }) => ({ key: kind.keys.owner(index), value: token }))
    const { succeeded } = await insist(world, this.ended, () =>
      store.txn({
        compare: owned.map((each) => ({ target: 'createRevision', op: '=', ...each })),
        then: owned.map(({ key }) => ({ op: 'delete', key })),
      }),
    )
    return succeeded
  }

  /** When it resolves in time, nothing of these partitions waits for the store, and no method of theirs will store anything. */
  async #drain(partitions: readonly Partition[], storeMs: number): Promise<void> {
    const { running } = this.#stage
    const until = (isSo: () => boolean, timeoutMs: number) =>
      pollUntil(this.#parts.world, isSo, { everyMs: pollMs, timeoutMs, signal: this.ended })
    const own = () => [...running].filter(({ cell }) => partitions.includes(cell.partition))
    // A method under way may call other actors of these partitions, so they stay open for it.
    const underWay = own()
    await until(() => !underWay.some((each) => running.has(each)), this.#lease.ttlMs)
    for (const partition of partitions) this.#close(partition)
    await until(() => own().length === 0, graceMs)
    for (const each of own()) this.#stage.abandon(each)
    await until(() => partitions.every(({ unstoredCount }) => unstoredCount === 0), storeMs)
  }

  #mailKey(from: Cell, to: string): string {
    const box = this.#parts.kind.keys.mailOf(partitionOf(to, this.#view?.owners.length ?? 1))
    return `${box}${sortable(from.partition.token)}.${sortable(++this.#mailCount)}.${this.id}`
  }

  async #publishFigures(): Promise<void> {
    const { store, kind } = this.#parts
    let published = 0
    await this.#every(figuresMs, async () => {
      const { awake } = this
      if (awake === published) return
      const value = jsonBytes({ awake } satisfies FiguresRecord)
      const put = { op: 'put', key: kind.keys.figures + this.id, value, lease: this.#lease.id } as const
      published = await store.txn({ then: [put] }).then(
        () => awake,
        () => -1,
      )
    })
  }

  async #every(ms: number, work: () => unknown): Promise<void> {
    for (;;) {
      await pause(this.#parts.world, ms, this.ended)
      if (this.ended.aborted) return
      await work()
    }
  }

  #traced(step: string, work: () => Promise<void>): Promise<void> {
    return traceOperation({ name: `althing.actors.${step}`, subject: this.#parts.kind.name }, work)
  }
}

function sortable(number: number): string {
  return number.toString(36).padStart(11, '0')
}
