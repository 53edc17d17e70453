import type { z } from 'zod'
import type { Agora } from '../agents/agora.ts'
import { AlthingError, trace } from '../../althing.ts'
import type { Audience, SharedPost } from '../timelines/audience.ts'
import type { Backlog } from './backlog.ts'
import type { Batching } from '../batching.ts'
import type { ClientSocket, Conversation } from './client-socket.ts'
import { attachForm, parseForm } from './forms.ts'
import { type RequestHandler, retryKeyOf } from './request-handler.ts'
import type { Carrier, LinkSession, LinkSessions, SessionClaim } from './link-sessions.ts'
import type { CatchUp } from '../timelines/catch-up.ts'
import { limits } from '../limits.ts'
import { encodeResult } from './operations.ts'
import type { WorkerCounters } from '../worker-counters.ts'

export interface LinkOptions {
  readonly agora: Agora
  readonly audience: Audience
  readonly backlog: Backlog
  readonly batching: Batching
  readonly catchUp: CatchUp
  readonly sessions: LinkSessions
  readonly handler: RequestHandler
  readonly counters: WorkerCounters
  /** Share of the requests that get a trace. */
  readonly traceShare: number
}

interface Request {
  readonly id: number | string
  readonly op?: unknown
  readonly as?: unknown
  readonly key?: unknown
  readonly cached?: unknown
}

/** A frame is sent once it has this many characters, else at the end of the turn. */
const frameLength = 128 * 1024
/** With this many agents, more replies are sure to follow, so a frame waits for them. */
const crowdSize = 1_000
const done = {}
const shedJson = JSON.stringify(
  new AlthingError('overloaded', 'requests arrive faster than the worker serves them', {
    outcome: 'none',
    details: { retryAfterMs: 500 },
  }),
)

/**
 * One WebSocket on which a program runs many agents. Each frame is a JSON array: of requests one way, of replies and pushed posts the other way.
 * Replies come in any order.
 */
export class Link implements Conversation, Carrier {
  readonly #socket: ClientSocket
  readonly #options: LinkOptions
  readonly #session: LinkSession
  /** An agent's requests wait for its `attach`. These promises never reject. */
  readonly #attaching = new Map<string, Promise<unknown>>()
  #frame = ''
  #isFlushDue = false
  #sentMs = Number.NEGATIVE_INFINITY
  #linger: NodeJS.Timeout | undefined
  /** The post at the end of the frame, whose list of handles is still open. */
  #pushing: SharedPost | undefined
  #underWay = 0
  #finished: (() => void) | undefined

  constructor(socket: ClientSocket, options: LinkOptions, claim: SessionClaim | undefined) {
    this.#socket = socket
    this.#options = options
    this.#session = options.sessions.join(this, claim)
  }

  receive(frame: unknown): void {
    if (!Array.isArray(frame) || !frame.every(hasId))
      throw refusal(
        'a frame is an array of requests, each with an id: a whole number, or text of at most 64 characters',
      )
    if (!this.#socket.isOpen) return
    const { backlog } = this.#options
    const waiting = backlog.isBackedUp ? this.#answerFromCache(frame) : frame
    this.#underWay += 1
    backlog.start(waiting.length, (isShed) => {
      for (const request of waiting) {
        if (isShed && request.op !== 'detach') this.#shed(request)
        else this.#take(request)
      }
      if (--this.#underWay === 0) this.#finished?.()
    })
  }

  complaint(error: unknown): object {
    return [{ id: null, error: this.#options.handler.errorOf(error) }]
  }

  hear(post: SharedPost, handle: string): void {
    if (this.#pushing === post) this.#frame += `,"${handle}"`
    else this.#write(`{"post":${post.json},"to":["${handle}"`)
    this.#pushing = post
  }

  async finish(): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#finished = resolve
      if (this.#underWay === 0) resolve()
    })
    this.#flush()
  }

  end(): void {
    // Behind the frames that came before the end, and still wait.
    this.#options.backlog.start(0, () => this.#options.sessions.leave(this, this.#session))
  }

  replaced(): void {
    this.#socket.terminate()
  }

  /** Cached timelines need no store, so they do not wait for the requests that do. Returns the others. */
  #answerFromCache(frame: readonly Request[]): Request[] {
    const others: Request[] = []
    for (const request of frame) {
      const as = request.as as string
      const isTimeline = request.op === 'timeline' && (request.cached ?? true) === true
      if (
        isTimeline &&
        this.#session.attached.has(as) &&
        this.#options.audience.timeline(as, 0) !== undefined
      )
        this.#take(request)
      else others.push(request)
    }
    return others
  }

  #take(request: Request): void {
    const { counters } = this.#options
    let result: object
    try {
      if (this.#finished !== undefined) throw refusal('the worker stops; connect again', 'unavailable')
      if (counters.linkRequestsUnderWay >= limits.linkRequestsMax)
        throw refusal(`the worker is at its bound of ${limits.linkRequestsMax} requests`, 'overloaded')
      result = this.#run(request)
    } catch (error) {
      this.#fail(request, error)
      return
    }
    if (result instanceof Promise) this.#await(request, result)
    else this.#reply(request, result)
  }

  #await(request: Request, result: Promise<object>): void {
    const { counters } = this.#options
    this.#underWay += 1
    counters.linkRequestsUnderWay += 1
    const leave = this.#options.backlog.inFlight.enter()
    const ended = (): void => {
      leave()
      counters.linkRequestsUnderWay -= 1
      if (--this.#underWay === 0) this.#finished?.()
    }
    result.then(
      (value) => {
        this.#reply(request, value)
        ended()
      },
      (error: unknown) => {
        this.#fail(request, error)
        ended()
      },
    )
  }

  #run(request: Request): object | Promise<object> {
    const { op, as, key } = request
    const input = inputOf(request)
    if (typeof as !== 'string') throw refusal('as: the handle of an agent')
    const attaching = this.#attaching.get(as)
    if (attaching !== undefined) return attaching.then(() => this.#run(request))
    if (op === 'attach') return this.#attach(parseForm(attachForm, { as, ...input }))
    if (op === 'detach') {
      if (this.#session.attached.delete(as)) this.#options.audience.remove(as, this.#session)
      return done
    }
    const { handler, traceShare } = this.#options
    const operation = handler.operations.get(op as string)
    if (operation === undefined)
      throw refusal(`op: one of attach, detach, ${[...handler.operations.keys()].join(', ')}`)
    if (!this.#session.attached.has(as))
      throw refusal('the agent is not attached to this link', 'permission-denied')
    handler.admit(as)
    const call = { as, key: retryKeyOf(operation.name, as, key), isLink: true }
    const parsed = parseForm(operation.form, input)
    if (Math.random() >= traceShare) return operation.run(parsed, call)
    return trace(`link ${operation.name}`, () => operation.run(parsed, call), {
      attributes: { 'user.id': as },
    })
  }

  #attach({ as, token, since, seen }: z.infer<typeof attachForm>): Promise<object> {
    const { agora, audience, batching, catchUp } = this.#options
    // An agent that has lost its connection has waited long enough.
    const attached = agora.signIn(as, token, since === undefined ? batching.signInMs : 0).then((identity) => {
      if (this.#socket.isOpen && !this.#session.attached.has(as)) {
        if (audience.size >= limits.onlineMax)
          throw refusal(`the worker is at its bound of ${limits.onlineMax} agents`, 'overloaded')
        this.#session.attached.add(as)
        audience.add(as, identity, this.#session)
        if (since !== undefined)
          catchUp.add({
            handle: as,
            follows: identity.follows,
            listener: this.#session,
            sinceMs: since,
            seen,
          })
      }
      return { following: identity.follows }
    })
    const forget = () => this.#attaching.delete(as)
    this.#attaching.set(as, attached.then(forget, forget))
    return attached
  }

  #reply({ id, op }: Request, result: object): void {
    if (op !== 'attach' && op !== 'detach') this.#options.counters.countInteraction(op as string)
    this.#write(`{"id":${idText(id)},"ok":${encodeResult(result)}}`)
  }

  #fail({ id }: Request, error: unknown): void {
    const told = this.#options.handler.errorOf(error)
    this.#options.counters.countError(told.code)
    this.#write(JSON.stringify({ id, error: told }))
  }

  #shed({ id }: Request): void {
    this.#options.counters.countError('overloaded')
    this.#write(`{"id":${idText(id)},"error":${shedJson}}`)
  }

  #write(item: string): void {
    if (this.#frame.length >= frameLength) this.#flush()
    this.#endPush()
    this.#frame += this.#frame === '' ? `[${item}` : `,${item}`
    if (this.#isFlushDue) return
    this.#isFlushDue = true
    setImmediate(this.#flushDue)
  }

  readonly #flushDue = (): void => {
    this.#isFlushDue = false
    const frameMs = this.#session.attached.size < crowdSize ? 0 : this.#options.batching.frameMs
    if (performance.now() - this.#sentMs >= frameMs) this.#flush()
    else this.#linger ??= setTimeout(() => this.#flush(), frameMs)
  }

  #endPush(): void {
    if (this.#pushing !== undefined) this.#frame += ']}'
    this.#pushing = undefined
  }

  #flush(): void {
    this.#endPush()
    if (this.#frame !== '') this.#socket.sendText(`${this.#frame}]`)
    this.#frame = ''
    this.#sentMs = performance.now()
    clearTimeout(this.#linger)
    this.#linger = undefined
  }
}

/** A rest pattern would do the same, on V8's slow path. */
function inputOf(request: Request): Record<string, unknown> {
  const input: Record<string, unknown> = {}
  for (const name in request) {
    if (name === '__proto__') throw refusal('__proto__: no operation has this field')
    if (name !== 'id' && name !== 'op' && name !== 'as' && name !== 'key')
      input[name] = request[name as keyof Request]
  }
  return input
}

function hasId(request: unknown): request is Request {
  const id = (request as Partial<Request> | null)?.id
  return Number.isSafeInteger(id) || (typeof id === 'string' && id.length <= 64)
}

function idText(id: number | string): string {
  return typeof id === 'number' ? `${id}` : JSON.stringify(id)
}

function refusal(message: string, code: AlthingError['code'] = 'invalid-argument'): AlthingError {
  return new AlthingError(code, message, { outcome: 'none' })
}
