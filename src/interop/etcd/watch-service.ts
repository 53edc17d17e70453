// etcd's Watch service. One stream carries many watches, each served by an {@link EtcdWatcher}.
import type { Received } from '../../core/contracts/protobuf.ts'
import { untilFired } from '../../core/contracts/waiting.ts'
import { methods, type watchRequest } from '../../engines/etcd/messages.ts'
import type { EtcdCall } from './etcd-call.ts'
import { etcdError, reasonOf, statusOf } from './etcd-status.ts'
import { type EtcdWatch, EtcdWatcher, type WatchResponse } from './etcd-watcher.ts'
import { keyRangeOf } from './ranges.ts'
import { type Handler, type Send, twoWayStream } from './service.ts'

// How long the answer to the last cancel is held back. On it, the `etcd3` client closes all its channels, which fails
// a call that it has just begun. Our events precede the reply to their write, so there often is such a call.
const lastCancelHeldMs = 10

/** The id in a response that is about no single watch. */
const noWatch = -1n
const maxWatchers = 100_000

export const watchService: readonly Handler[] = [
  twoWayStream(methods.watch, (requests, send, call) => new WatchCall(call, send).serve(requests)),
]

/** The watches of one stream. Requests are handled one by one, since clients match the answers by their order. */
class WatchCall {
  readonly #call: EtcdCall
  readonly #send: Send<WatchResponse>
  readonly #watchers = new Map<bigint, EtcdWatcher>()
  /** Sends the answer that is held back, before any later one. */
  #sendHeld: (() => void) | undefined
  #nextId = 0n
  #isProgressRequested = false
  #isReportingProgress = false

  constructor(call: EtcdCall, send: Send<WatchResponse>) {
    this.#call = call
    this.#send = send
  }

  async serve(requests: AsyncIterable<Received<typeof watchRequest>>): Promise<void> {
    try {
      for await (const { create, cancel, progress } of requests) {
        this.#sendHeld?.()
        if (create !== undefined) await this.#create(create)
        else if (cancel !== undefined) await this.#cancel(cancel.watchId)
        else if (progress !== undefined) this.#reportProgress().catch((error: unknown) => this.#fail(error))
      }
      // A client that has sent its last request still listens.
      await untilFired(this.#call.signal)
    } finally {
      for (const watcher of this.#watchers.values()) watcher.close()
    }
  }

  async #create(request: EtcdWatch): Promise<void> {
    const { key, end } = keyRangeOf({ key: request.key || '\u0000', rangeEnd: request.rangeEnd })
    if (typeof end === 'string' && end <= key) return await this.#refuse('mvcc: watcher range is empty')
    const needsId = request.watchId === 0n
    if (!needsId && this.#watchers.has(request.watchId))
      return await this.#refuse('mvcc: duplicate watch ID provided on the WatchStream')
    if (this.#watchers.size >= maxWatchers) return await this.#refuse(reasonOf(etcdError('tooManyRequests')))
    while (needsId && this.#watchers.has(this.#nextId)) this.#nextId++
    const id = needsId ? this.#nextId : request.watchId
    const watcher = new EtcdWatcher(this.#call, this.#send, id, request)
    try {
      await watcher.open()
    } catch (error) {
      const status = statusOf(error)
      // Fail the stream, so that the client tries another node. A refusal would be final.
      if (status.code === 'unavailable') throw status
      return await this.#refuse(reasonOf(status))
    }
    if (needsId) this.#nextId++
    this.#watchers.set(id, watcher)
    watcher.deliver().catch((error: unknown) => this.#fail(error))
  }

  async #refuse(cancelReason: string): Promise<void> {
    const header = this.#call.header()
    await this.#send({ header, watchId: noWatch, created: true, canceled: true, cancelReason })
  }

  /** Cancels a watch, also a compacted one. As in etcd, an id that is not in use gets no answer. */
  async #cancel(watchId: bigint): Promise<void> {
    const watcher = this.#watchers.get(watchId)
    if (watcher === undefined) return
    watcher.close()
    this.#watchers.delete(watchId)
    const answer = () => this.#send({ header: this.#call.header(), watchId, canceled: true })
    if (this.#watchers.size > 0) return await answer()
    const sendHeld = (): void => {
      timer.cancel()
      this.#sendHeld = undefined
      void answer()
    }
    const timer = this.#call.endpoint.endpointHost.world.timers.after(lastCancelHeldMs, sendHeld)
    this.#sendHeld = sendHeld
  }

  /** Reports a revision up to which every watch has sent its events. Clients resume all watches from there. */
  async #reportProgress(): Promise<void> {
    this.#isProgressRequested = true
    if (this.#isReportingProgress) return
    this.#isReportingProgress = true
    while (this.#isProgressRequested && !this.#call.grpc.isEnded) {
      this.#isProgressRequested = false
      const { revision } = await this.#call.endpoint.endpointHost.caughtUp()
      // This includes the watchers that are created meanwhile.
      for (const watcher of this.#watchers.values()) await watcher.reach(revision)
      // Never report a revision before an event that was sent: a client would step back, and see it again.
      if ([...this.#watchers.values()].some((watcher) => watcher.isPast(revision)))
        this.#isProgressRequested = true
      else await this.#send({ header: this.#call.header(revision), watchId: noWatch })
    }
    this.#isReportingProgress = false
  }

  #fail(error: unknown): void {
    this.#call.grpc.fail(statusOf(error))
  }
}
