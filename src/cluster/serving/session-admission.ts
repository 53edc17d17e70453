import type { Ticket } from '../../core/admission/admission-queue.ts'
import { targetMs } from '../../core/admission/overload-detector.ts'
import type { AlthingError } from '../../core/contracts/errors.ts'
import { finishingFlag, methods, type Request } from '../client/protocol.ts'
import type { NodeDuty } from '../node/node-plugin.ts'
import type { NodeAdmission } from './node-admission.ts'

/** The methods that are queued. Others keep the cluster alive, or have flow control. See also `NodeDuty.isQueued`. */
const queuedMethods = [methods.mutate, methods.range, methods.readTxn, methods.leases]

interface Session {
  serve(request: Request): void
  refuse(id: number, error: AlthingError): void
  /** See `replyStatus.busy`. */
  slowDown(excess: number): void
}

/** Passes one connection's requests through the node's admission queue. They start in their order of arrival. */
export class SessionAdmission {
  readonly #node: NodeAdmission
  readonly #session: Session
  readonly #queuedMethods = new Set<number>(queuedMethods)
  readonly #waiting = new Set<Ticket | undefined>()
  readonly #running = new Set<number>()
  #intervalStartMs = 0
  #startsInInterval = 0

  constructor(node: NodeAdmission, duties: readonly NodeDuty[], session: Session) {
    this.#node = node
    this.#session = session
    for (const { method, isQueued } of duties) if (isQueued === true) this.#queuedMethods.add(method)
  }

  admit(request: Request): void {
    if (!this.#queuedMethods.has(request.method)) this.#session.serve(request)
    else if (this.#node.queue.tryEnter()) this.#start(request)
    else this.#wait(request)
  }

  answered(id: number): void {
    if (this.#running.delete(id)) this.#node.answered()
  }

  close(): void {
    for (const ticket of this.#waiting) this.#node.queue.cancel(ticket)
    for (const id of this.#running) this.answered(id)
  }

  #start(request: Request): void {
    // A client that reuses a request ID must not leak a slot of the window.
    if (this.#running.has(request.id)) this.#node.queue.leave()
    this.#running.add(request.id)
    this.#node.started()
    this.#session.serve(request)
  }

  #wait(request: Request): void {
    const { queue, world } = this.#node
    const nowMs = world.clock.monotonicMs()
    if (this.#waiting.size === 0) this.#beginInterval(nowMs)
    const deadlineMs = request.timeoutMs === 0 ? Infinity : nowMs + request.timeoutMs
    const entry: { ticket?: Ticket | undefined } = {}
    entry.ticket = queue.wait({
      caller: this,
      isFinishing: (request.flags & finishingFlag) !== 0,
      deadlineMs,
      start: () => {
        this.#waiting.delete(entry.ticket)
        const startMs = world.clock.monotonicMs()
        this.#reportBacklog(startMs)
        // Pass on the remaining time, which a follower forwards to the leader.
        this.#start({ ...request, timeoutMs: Math.max(1, Math.ceil(deadlineMs - startMs)) })
      },
      refuse: (error) => {
        this.#waiting.delete(entry.ticket)
        this.#session.refuse(request.id, error)
      },
    })
    if (entry.ticket !== undefined) this.#waiting.add(entry.ticket)
  }

  /** Periodically tells the client by how many requests to slow down, so that the backlog waits at the client. */
  #reportBacklog(nowMs: number): void {
    this.#startsInInterval++
    if (nowMs - this.#intervalStartMs < targetMs) return
    this.#session.slowDown(Math.max(0, this.#waiting.size - this.#startsInInterval))
    this.#beginInterval(nowMs)
  }

  #beginInterval(nowMs: number): void {
    this.#intervalStartMs = nowMs
    this.#startsInInterval = 0
  }
}
