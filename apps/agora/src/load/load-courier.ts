import { type Failure, type LoadAgent, LoadRequest, type Settle } from './load-agent.ts'
import { HttpTransport } from './load-http.ts'
import { Link } from './load-link.ts'
import type { LoadReport } from './load-report.ts'
import type { Post } from '../app/agents/records.ts'
import { missedSince } from './seen-pushes.ts'

/** A request that is not answered so long after it was due has failed. */
export const giveUpMs = 10_000

const retryMs = { first: 40, max: 1_000 }
const sweepMs = 20
const noLink: Failure = { code: 'no link', mayRetry: true }

export interface CourierOptions {
  readonly urls: readonly string[]
  /** Of this process. */
  readonly name: string
  readonly links: number
  /** The gateway that all links start on. By default they take the gateways in turn. */
  readonly gateway?: number | undefined
  readonly report: LoadReport
  readonly onPush: (post: Post, to: readonly string[]) => void
}

/** Takes each request to Agora and settles it once: it attaches the agent first, retries, and gives up. It has no timer, and lives on {@link tick}. */
export class Courier {
  /** Grows whenever agents lose their link, or fail to attach. */
  losses = 0
  /** The agents whose `attach` is not settled. */
  attaching = 0
  readonly #report: LoadReport
  readonly #http: HttpTransport
  readonly #links: readonly Link[]
  /** Oldest first. */
  readonly #open = new Set<LoadRequest>()
  #waiting: LoadRequest[] = []
  #sweptMs = Number.NEGATIVE_INFINITY

  constructor({ urls, name, links, gateway, report, onPush }: CourierOptions) {
    this.#report = report
    const outcomes = {
      succeeded: (request: LoadRequest, result: unknown) => this.#settle(request, result),
      failed: (request: LoadRequest, failure: Failure) => this.#failed(request, failure),
    }
    this.#http = new HttpTransport(urls, {
      ...outcomes,
      answeredBy: (node, agent) => report.answeredBy(node, agent.session),
    })
    const events = {
      ...outcomes,
      pushed: onPush,
      lost: () => {
        this.losses += 1
      },
      reconnected: () => {
        report.reconnects += 1
      },
      notConnected: (code: string) => report.notSignedIn(`link: ${code}`),
    }
    this.#links = Array.from(
      { length: links },
      (_, i) => new Link(urls, gateway ?? i, `${name}-link-${i}`, events),
    )
  }

  get isIdle(): boolean {
    return this.#open.size === 0
  }

  send(request: LoadRequest): void {
    this.#open.add(request)
    request.agent.open += 1
    this.#attempt(request)
  }

  /** For the few requests that are no interactions. Resolves with `undefined` if it fails. */
  ask<Result>(
    agent: LoadAgent,
    op: LoadRequest['op'],
    input: LoadRequest['input'],
  ): Promise<Result | undefined> {
    return new Promise((resolve) => {
      this.send(
        new LoadRequest(agent, op, input, performance.now(), (_, result) => resolve(result as Result)),
      )
    })
  }

  /** Does nothing if the agent is attached or about to be. Its requests wait meanwhile. */
  attach(agent: LoadAgent, then?: Settle): void {
    if (agent.parked !== undefined || this.isAttached(agent)) return
    agent.parked = []
    this.attaching += 1
    const since = (agent.missedSinceMs ??= agent.attachedTo && missedSince(agent.attachedTo.heardAtMs))
    if (since !== undefined) this.#report.returning(agent.handle)
    const settle: Settle = (request, result, failure) => {
      const parked = agent.parked ?? []
      agent.parked = undefined
      this.attaching -= 1
      if (failure === undefined) {
        agent.missedSinceMs = undefined
        agent.following ??= (result as { following?: string[] } | undefined)?.following
        this.#report.signedIn('attach', performance.now() - request.dueMs)
      } else {
        agent.attachedTo = undefined
        this.losses += 1
      }
      for (const each of parked) {
        if (failure === undefined || failure.mayRetry) this.#attempt(each)
        else this.#settle(each, undefined, failure)
      }
      then?.(request, result, failure)
    }
    const input = { token: agent.token, ...(since && { since }) }
    const attach = new LoadRequest(agent, 'attach', input, performance.now(), settle)
    attach.seen = agent.attachedTo?.seen.of(agent.handle)
    this.send(attach)
  }

  isAttached(agent: LoadAgent): boolean {
    return this.#linkOf(agent).has(agent.attachedTo)
  }

  detach(agent: LoadAgent): void {
    if (this.isAttached(agent)) this.send(new LoadRequest(agent, 'detach', {}, performance.now(), () => {}))
  }

  /** Sends what has gathered since the last tick: one frame on each link. */
  tick(nowMs: number): void {
    if (nowMs - this.#sweptMs >= sweepMs) this.#sweep(nowMs)
    for (const link of this.#links) link.flush()
  }

  async close(): Promise<void> {
    for (const link of this.#links) link.close()
    await this.#http.close()
  }

  #sweep(nowMs: number): void {
    this.#sweptMs = nowMs
    for (const request of this.#open) {
      if (nowMs - request.dueMs < giveUpMs) break
      const code = request.failure === undefined ? 'no answer' : `no answer after ${request.failure.code}`
      this.#settle(request, undefined, { code, mayRetry: true })
    }
    for (const link of this.#links) link.sweep(nowMs, this.#links)
    const waiting = this.#waiting
    this.#waiting = []
    for (const request of waiting) {
      if (request.retryAtMs > nowMs) this.#waiting.push(request)
      else this.#attempt(request)
    }
  }

  #attempt(request: LoadRequest): void {
    if (request.isDone) return
    if (!request.isOnLink) {
      this.#http.send(request)
      return
    }
    const { agent, op } = request
    const link = this.#linkOf(agent)
    const connection = link.has(agent.attachedTo) ? agent.attachedTo : link.current
    if (op === 'detach' && !this.isAttached(agent)) this.#settle(request, undefined)
    else if (connection === undefined) {
      request.failure ??= noLink
      this.#waiting.push(request)
    } else if (op === 'attach') {
      agent.attachedTo = connection
      connection.add(request)
    } else {
      if (agent.attachedTo !== connection) this.attach(agent)
      if (agent.parked === undefined) connection.add(request)
      else agent.parked.push(request)
    }
  }

  #failed(request: LoadRequest, failure: Failure): void {
    if (request.isDone) return
    if (!failure.mayRetry) {
      this.#settle(request, undefined, failure)
      return
    }
    const pauseMs = Math.min(retryMs.max, retryMs.first * 2 ** request.retries++)
    request.failure = failure
    request.retryAtMs = performance.now() + pauseMs * (0.5 + Math.random() / 2)
    this.#waiting.push(request)
    this.#report.retried(failure.code)
  }

  #settle(request: LoadRequest, result: unknown, failure?: Failure): void {
    if (request.isDone) return
    request.isDone = true
    request.agent.open -= 1
    this.#open.delete(request)
    request.settle(request, result, failure)
  }

  #linkOf({ index }: LoadAgent): Link {
    // Hashed, because a process has only every n-th index.
    return this.#links[(Math.imul(index, 0x9e3779b1) >>> 16) % this.#links.length] as Link
  }
}
