import { createHash } from 'node:crypto'
import type { ServerResponse } from 'node:http'
import { eachWithAnySignal } from '../../../core/base/any-signal.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { putJson, readKeys, recordIn, writtenAt } from '../../../core/block/key-operations.ts'
import { checkedName, keySegment, leaseTtlMs, randomId, shortText } from '../../../core/block/names.ts'
import {
  endWithRun,
  followRun,
  type KeptRunState,
  type NewContent,
  reserveForRun,
  type RunState,
  storeShown,
  type StreamEnd,
} from '../../../core/block/run-output.ts'
import { assertKnownOptions, callNames, callOptions } from '../../../core/contracts/known-options.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { fencesOf, writeTxn } from '../../../core/contracts/fenced-txn.ts'
import { oneOf } from '../../../core/contracts/one-of.ts'
import type { CallOptions, Fence, WriteOptions } from '../../../core/contracts/store.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { liveHeadsPrefix, livePagesPrefix } from '../bus-keys.ts'
import {
  draftsOf,
  type LiveEncoder,
  ownEncoder,
  type StreamDrafts,
  type WithOwnEncoder,
} from './live-extensions.ts'
import { LiveFollower } from './live-follower.ts'
import { endWrites, headForRun, leaseForRun, reserve, type RunStream } from './live-leases.ts'
import type { Attempt } from './live-opening.ts'
import { allChunks } from './live-pages.ts'
import type { LiveParts } from './live-parts.ts'
import {
  belongsTo,
  cursorOf,
  emptyHead,
  endId,
  eventId,
  type Head,
  headIn,
  type Index,
  indexKey,
  isUnstarted,
  putHead,
  type StoredHead,
} from './live-records.ts'
import { sendSse, sendToSocket, sseResponse } from './live-transports.ts'
import type {
  LiveEndOptions,
  LiveEvent,
  LiveFollowOptions,
  LiveOptions,
  LiveOutput,
  LiveOwner,
  LiveProduceOptions,
  LiveRequest,
  LiveResponseOptions,
  LiveSnapshot,
  LiveSocket,
} from './live-types.ts'
import { LiveWriter } from './live-writer.ts'
import { eraseText, textKeyOf, textPlaces } from './shared-texts.ts'
import { UiMessageEncoder } from './ui-message-encoder.ts'

/** The output of one piece of work, such as a model's answer. Any process can follow it while it is written. */
export class LiveStream<Chunk = string> {
  /** The name passed to `bus.live`. */
  readonly name: string
  readonly #parts: LiveParts
  readonly #key: string
  readonly #retentionMs: number

  constructor(parts: LiveParts, name: string, options: LiveOptions) {
    assertKnownOptions(options, ['retention'])
    const { retention = '15m' } = options
    this.name = name
    this.#parts = parts
    this.#key = liveHeadsPrefix + keySegment('name', name)
    this.#retentionMs = leaseTtlMs('retention', durationArgument('retention', retention, 1_000))
  }

  /**
   * Runs `work` as a new attempt, and returns its result once all chunks are stored. It replaces and fences any
   * earlier attempt, whose followers get `reset`. If `work` throws, the stream stays open for a retry.
   * With `append`, it continues the stream instead, and fails if that has ended.
   * `owner` is the job, the actor's `self` or the step's context; pass `{}` for work that has no owner.
   * @throws The error of `work`, or `stale-token` if this attempt was replaced or the stream was ended meanwhile.
   *
   * @example
   * ```ts
   * althing.queues.open<string[]>('answers').process((job) =>
   *   althing.bus.live(`answer/${job.id}`).produce(job, (output) => {
   *     for (const word of job.data) output.write(word)
   *   }),
   * )
   * ```
   */
  async produce<Result>(
    owner: LiveOwner,
    work: (output: LiveOutput<Chunk>) => Result,
    options: LiveProduceOptions = {},
  ): Promise<Awaited<Result>> {
    if (typeof owner !== 'object' || owner === null)
      throw invalidArgument('owner', owner, "a job, an actor's self, a step's context or {}")
    if (owner.fence !== undefined) fencesOf([owner.fence])
    else if (owner.token !== undefined) wholeNumber('owner.token', owner.token, 0, Number.MAX_SAFE_INTEGER)
    if (typeof work !== 'function') throw invalidArgument('work', work, 'a function')
    assertKnownOptions(options, ['end', 'append'])
    const { end = true, append = false } = options
    if (typeof end !== 'boolean') throw invalidArgument('end', end, 'true or false')
    const part = append === false ? undefined : this.#partOf(owner, append)
    const ends = end && (part === undefined || options.end !== undefined)
    const attempt = { key: this.#key, owner, retentionMs: this.#retentionMs, ends, part }
    return await new LiveWriter(this.#parts, attempt).run(work)
  }

  /**
   * Ends the stream from any process, even if no attempt has started. A running attempt fails with
   * `stale-token` within a second. If it has `end: false` and you pass no `error`, it fails only at its next write.
   * Returns false if the stream had already ended.
   */
  async end(options: LiveEndOptions = {}): Promise<boolean> {
    const call = callOptions(options, ['error', 'fence', ...callNames])
    const error = shortText('error', options.error, 1_000)
    const { isChanged } = await this.#changeHead(call, (head) =>
      head.state === 'ended' ? undefined : { ...head, state: 'ended', error },
    )
    return isChanged
  }

  /** Ends or reopens the stream to match its run. A workflow with the option `output` calls this for you. */
  async [followRun](readRun: () => Promise<RunState | undefined>, fence?: Fence): Promise<void> {
    let state: RunState | undefined
    const { stored } = await this.#changeHead({ fence }, async (head) => {
      state = await readRun()
      return state && headForRun(this.#parts.world, head, state)
    })
    if (state?.keepMs !== undefined)
      await leaseForRun(this.#asOutput, { ...state, keepMs: state.keepMs }, stored)
  }

  /** @internal */
  [storeShown](): Promise<void> | undefined {
    return this.#parts.drafts.get(this.#key)?.settle()
  }

  /** @internal */
  [reserveForRun](): Promise<boolean> {
    return reserve(this.#asOutput)
  }

  /** @internal */
  async [endWithRun](store: object, run: KeptRunState, content?: NewContent): Promise<StreamEnd | undefined> {
    return store === this.#parts.store ? await endWrites(this.#asOutput, run, content) : undefined
  }

  /** @internal */
  [draftsOf](): StreamDrafts {
    const { drafts } = this.#parts
    const key = this.#key
    return {
      hasReaders: () => drafts.hasReaders(key),
      show: (draft) => drafts.show(key, draft),
      withdraw: (draft) => drafts.withdraw(key, draft),
    }
  }

  get #asOutput(): RunStream {
    return { parts: this.#parts, key: this.#key, retentionMs: this.#retentionMs }
  }

  /**
   * Deletes the chunks of all attempts, and ends the stream with the error `erased`. Only its name remains until
   * the retention has passed, so that no retry can write it again. Does nothing if there is no such stream.
   */
  async erase(options: CallOptions = {}): Promise<void> {
    options = callOptions(options, callNames)
    const { store, world, closing } = this.#parts
    const key = this.#key
    closing.throwIfAborted()
    const keys = [key, ...textPlaces.map((place) => textKeyOf(key, place))]
    const heads = await readKeys(store, keys, options)
    for (const kv of heads) {
      const use = kv && headIn(kv).use
      if (kv && use) await eraseText(store, kv.key, use, options)
    }
    const [stored] = heads
    if (stored === undefined || headIn(stored).use !== undefined) return
    const { id: former, attempt, token, run, isHeld } = headIn(stored)
    const hasLongLease = isHeld !== undefined || run?.isKept
    const { lease } = hasLongLease ? await store.grantLease({ ttlMs: this.#retentionMs }, options) : stored
    const id = randomId(world)
    const head: Head = { id, attempt, token, state: 'ended', start: 0, chunks: [], error: 'erased' }
    const then = [
      putJson(key, { ...head, erasedMs: world.clock.wallMs() }, lease),
      putJson(indexKey(id), { former, parts: [] }, lease),
    ]
    const { succeeded } = await store.txn({ compare: belongsTo(key, former), then }, options)
    await (succeeded ? this.#deletePages(former, options) : this.erase(options))
  }

  /** Returns the content stored so far, or `undefined` if the stream has not started or has expired. */
  async read(options: CallOptions = {}): Promise<LiveSnapshot<Chunk> | undefined> {
    options = callOptions(options, callNames)
    const { store, closing } = this.#parts
    closing.throwIfAborted()
    const [stored] = await readKeys(store, [this.#key], options)
    if (stored === undefined) return undefined
    const head = headIn(stored)
    if (isUnstarted(head)) return undefined
    const chunks = (await allChunks(store, head, options)) as Chunk[] | undefined
    if (chunks === undefined) return undefined
    const { id, state, attempt, error } = head
    return { state, attempt, chunks, error, id: eventId(id, chunks.length) }
  }

  /**
   * Yields the stored chunks and then new ones, in order and without gaps, up to the `end` event. It waits for
   * a stream that has not started, and through store outages.
   * @throws `invalid-argument` if `after` is malformed, or `closed` if Althing closes.
   *
   * @example
   * ```ts
   * let text = ''
   * for await (const event of althing.bus.live('answer/42').follow()) {
   *   if (event.type === 'reset') text = ''
   *   if (event.type === 'chunk') text += event.data
   * }
   * ```
   */
  follow(options: LiveFollowOptions = {}): AsyncIterable<LiveEvent<Chunk>> {
    assertKnownOptions(options, ['after', 'signal'])
    const parts = this.#parts
    const key = this.#key
    const cursor = cursorOf(options.after)
    return eachWithAnySignal([options.signal, parts.closing], async function* (signal) {
      if (cursor === endId) return
      for await (const events of new LiveFollower(parts, key, cursor, signal).batches())
        for (const event of events) {
          if (signal.aborted) break
          yield event as LiveEvent<Chunk>
          if (event.type === 'end') return
        }
      if (options.signal?.aborted !== true) parts.closing.throwIfAborted()
    })
  }

  /**
   * Answers a `node:http`, Express or NestJS request with server-sent events, resuming after its
   * `Last-Event-ID`. Resolves when the response ends. Store errors are logged, and the client reconnects.
   *
   * @example
   * ```ts
   * import { createServer } from 'node:http'
   * createServer((request, response) => void althing.bus.live('answer/42').sse(request, response))
   * ```
   */
  sse(request: LiveRequest, response: ServerResponse, options?: LiveResponseOptions): Promise<void>
  /** Sends server-sent events in the default format. This form can be bound as a route handler. */
  sse(request: LiveRequest, response: ServerResponse): Promise<void>
  async sse(request: LiveRequest, response: ServerResponse, options?: LiveResponseOptions): Promise<void> {
    if (typeof response?.writeHead !== 'function') {
      const expected = 'a Node.js response; in Fastify and Hono, use response()'
      throw invalidArgument('response', typeof response, expected)
    }
    await sendSse(this.#parts, this.#key, checkedRequest(request), response, this.#encoderOf(options))
  }

  /** Like {@link sse}, but returns a Fetch API `Response` for Fastify and Hono. */
  response(request: LiveRequest, options?: LiveResponseOptions): Response
  /** Returns a `Response` in the default format. This form can be bound as a route handler. */
  response(request: LiveRequest): Response
  response(request: LiveRequest, options?: LiveResponseOptions): Response {
    return sseResponse(this.#parts, this.#key, checkedRequest(request), this.#encoderOf(options))
  }

  /**
   * Sends the events over a WebSocket, resuming from the request's `?after=`. It closes the socket with code
   * 1000 after `end`, 1008 if `after` is malformed, and 1012 if the client should reconnect.
   */
  async webSocket(request: LiveRequest, socket: LiveSocket): Promise<void> {
    if (typeof socket?.ping !== 'function')
      throw invalidArgument('socket', typeof socket, 'a WebSocket of the ws package, such as ws.raw in Hono')
    await sendToSocket(this.#parts, this.#key, checkedRequest(request), socket)
  }

  /** Changes the head key by compare-and-swap. Resolves with the key as it is afterwards. */
  async #changeHead(
    { fence, signal, timeoutMs }: WriteOptions,
    change: (head: Head) => Head | undefined | Promise<Head | undefined>,
  ): Promise<{ readonly isChanged: boolean; readonly stored: StoredHead | undefined }> {
    const { store, closing } = this.#parts
    const call = { signal, timeoutMs }
    closing.throwIfAborted()
    let [stored] = await readKeys(store, [this.#key], call)
    for (;;) {
      const former = stored ? headIn(stored) : emptyHead(this.#parts.world)
      const head = await change(former)
      if (head === undefined) return { isChanged: false, stored }
      const { lease } = stored ?? (await store.grantLease({ ttlMs: this.#retentionMs }, call))
      // A head with a new id names the old one, so that `erase` finds its pages.
      const link =
        head.id === former.id ? [] : [putJson(indexKey(head.id), { former: former.id, parts: [] }, lease)]
      const put = putHead(this.#key, head, lease)
      const request = {
        compare: [writtenAt(this.#key, stored?.modRevision ?? 0)],
        then: [put, ...link],
        else: [{ op: 'range', key: this.#key } as const],
      }
      const { replies, revision } = await writeTxn(store, request, { ...call, fence })
      const [reply] = replies
      if (reply?.op !== 'range') {
        // The retention of a run's output counts from the run's end. A held stream gets a new lease then.
        if ((head.run ?? former.run) !== undefined && head.isHeld !== true)
          await store.keepLeaseAlive(lease, call)
        return { isChanged: true, stored: { value: put.value, lease, modRevision: revision } }
      }
      stored = reply.kvs[0]
    }
  }

  /** Names the part to append: a step by its key, and a job by its id. Calls within one of their attempts add up. */
  #partOf(
    owner: LiveOwner & { key?: unknown; id?: unknown; attempt?: unknown },
    append: unknown,
  ): Attempt['part'] {
    const digest = (text: string): string =>
      createHash('sha256').update(text).digest('base64url').slice(0, 16)
    if (typeof append === 'string')
      return { name: digest(checkedName('append', append)), run: randomId(this.#parts.world) }
    if (append !== true) throw invalidArgument('append', append, 'true, false or the name of the part')
    const { fence, token, attempt } = owner
    const name = fence === undefined ? owner.key : owner.id
    if (typeof name !== 'string' || typeof attempt !== 'number') return { name: '', run: '' }
    return { name: digest(name), run: `${fence?.token ?? token}.${attempt}` }
  }

  /** A route handler that was bound to `sse` gets the framework's `next` in place of options. */
  #encoderOf(options: (LiveResponseOptions & WithOwnEncoder) | undefined): LiveEncoder | undefined {
    if (options?.[ownEncoder] !== undefined) return options[ownEncoder]
    if (typeof options === 'object') assertKnownOptions(options, ['format'])
    const format = oneOf('format', options?.format ?? 'events', ['events', 'ai'])
    return format === 'ai' ? new UiMessageEncoder(this.name) : undefined
  }

  /** Deletes an attempt's pages and those of its predecessors, oldest first, so that a repeat finds the rest. */
  async #deletePages(id: string, options: CallOptions): Promise<void> {
    const { store } = this.#parts
    const [index] = await readKeys(store, [indexKey(id)], options)
    const former = index && recordIn<Index>(index).former
    if (former !== undefined) await this.#deletePages(former, options)
    await store.txn({ then: [{ op: 'delete', ...prefixRange(`${livePagesPrefix}${id}/`) }] }, options)
  }
}

function checkedRequest(request: LiveRequest): LiveRequest {
  if (typeof request?.headers === 'object') return request
  throw invalidArgument('request', typeof request, 'a request with headers, such as context.req.raw in Hono')
}
