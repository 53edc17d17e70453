import { BurstTracker, type PendingCall } from '../../core/admission/burst-tracker.ts'
import { AdmissionQueue } from '../../core/admission/admission-queue.ts'
import type { AlthingError } from '../../core/contracts/errors.ts'
import {
  isBlockKey,
  type ReserveShare,
  reserveShares,
  withoutBlocks,
} from '../../core/contracts/store-reserve.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import type { StoreMutation } from '../../core/model/types.ts'
import { type Settle, withDeadline } from '../store/deadline.ts'
import { busyMs } from './rpc-connection.ts'

/** The most calls in flight. A client session remembers 4,096 replies, and refuses commands beyond that. */
const maxWindow = 4_000
const minWindow = 4

/** Limits a client's calls and retries in flight. The limit shrinks when a node is busy, and grows with replies. */
export class CallWindow {
  /** Tracks all open calls. In a burst, a call's deadline moves on while the calls ahead of it are answered. */
  readonly bursts: BurstTracker
  readonly #world: World
  readonly #queue: AdmissionQueue
  readonly #reserveShare: ReserveShare
  #narrowUntilMs = 0

  constructor(world: World, reserveShare = withoutBlocks, bursts = new BurstTracker(world)) {
    this.#reserveShare = reserveShare
    this.#world = world
    this.bursts = bursts
    this.#queue = new AdmissionQueue(world, {
      place: 'store',
      concurrency: maxWindow,
      isOrdered: true,
      sliceMs: Infinity,
      maxWaiting: 1_000_000,
    })
  }

  get running(): number {
    return this.#queue.running
  }

  tryEnter(): boolean {
    return this.#queue.tryEnter()
  }

  /**
   * Waits until another call may be sent. Throws if load shedding rejects the call at once. `subject` is the
   * write to send, or the key to read. Resolves with the call's deadline, which moves while earlier calls are answered.
   */
  wait(subject: StoreMutation | string, deadlineMs: number, options: CallOptions): Promise<number> {
    const queue = this.#queue
    const nowMs = this.#world.clock.monotonicMs()
    if (nowMs > this.#narrowUntilMs) queue.concurrency = maxWindow
    // The queue may refuse the call at once, or later through `settle`, which `withDeadline` provides below.
    let settle: Settle<number> | undefined
    let immediateRefusal: unknown
    const timeoutMs = deadlineMs - nowMs
    let pending: PendingCall | undefined
    const movedDeadlineMs = (): number => pending?.deadlineMs(deadlineMs, timeoutMs) ?? deadlineMs
    const ticket = queue.wait({
      caller: blockOf(subject),
      isFinishing: typeof subject !== 'string' && this.finishesWork(subject),
      get deadlineMs() {
        return movedDeadlineMs()
      },
      start: () => settle?.resolve(movedDeadlineMs()),
      refuse: (error) => {
        immediateRefusal = error
        settle?.reject(error)
      },
    })
    if (ticket === undefined) throw immediateRefusal
    const leaveQueue = (): void => void queue.cancel(ticket)
    const bursts = { begin: () => (pending = this.bursts.begin(options, true)) }
    const limits = { timeoutMs, bursts, outcome: () => 'none' as const, abandoned: leaveQueue }
    const entered = withDeadline<number>(this.#world, options, limits, (given) => (settle = given))
    // `withDeadline` has refused the call at once, because its signal had fired or its timeout is invalid.
    if (settle === undefined) leaveQueue()
    return entered
  }

  /** Ends a call. While the calls in flight keep within a lowered limit, every fourth reply raises it by one. */
  leave(): void {
    const queue = this.#queue
    if (queue.concurrency < maxWindow && queue.running <= queue.concurrency + 1) queue.concurrency += 0.25
    queue.leave()
  }

  /** Lowers the limit on calls in flight after a node has reported that it is busy. */
  narrow(excess: number): void {
    this.#narrowUntilMs = this.#world.clock.monotonicMs() + busyMs
    if (excess > 0) this.#queue.concurrency = Math.max(minWindow, this.#queue.running - excess)
  }

  /**
   * Whether a mutation gets priority because it finishes a job, releases a lock or frees space. Deletes of
   * user keys do not, since they must not overtake puts.
   */
  finishesWork(mutation: StoreMutation): boolean {
    if (mutation.type !== 'txn') return mutation.type !== 'grantLease'
    const first = mutation.then[0]
    return (
      (first?.op === 'delete' && isBlockKey(first.key)) ||
      this.#reserveShare(mutation) === reserveShares.finish
    )
  }

  close(error: AlthingError): void {
    this.#queue.refuseAll(error)
  }
}

/** The block that a call belongs to. Blocks are queued fairly, so a flood of puts cannot starve an election. */
function blockOf(subject: StoreMutation | string): string | undefined {
  if (typeof subject === 'string') return isBlockKey(subject) ? subject.split('/', 3)[2] : undefined
  return subject.type === 'txn' ? blockOf(subject.then[0]?.key ?? '') : 'leases'
}
