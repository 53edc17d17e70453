// The job store on Redis. Lua scripts (`scripts/`) do the work, on the store's connection, and pub/sub wakes workers.
// Each queue has an event log of numbered entries. An entry holds the events of one script call. The position `12-3`
// means that the reader is at entry 12, and has seen its first three events.
import { flattened } from '../../../../core/base/flattened.ts'
import { asAlthingError, invalidArgument, isAlthingError } from '../../../../core/contracts/errors.ts'
import type {
  JobEventBatch,
  JobEventsOptions,
  JobQuery,
  JobStep,
  JobStepReply,
  JobStore,
  QueueNotice,
  QueueStatus,
  StoredJob,
  StoredJobPage,
} from '../../../../core/contracts/job-store.ts'
import { isStoreFull } from '../../../../core/contracts/store-reserve.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'
import { untilAborted } from '../../../../core/contracts/waiting.ts'
import type { RedisAccess } from '../../../../engines/engine-adapters.ts'
import { BatchQueue } from '../../../../engines/polling/batch-queue.ts'
import { Calls, mayPass } from '../../../../engines/polling/calls.ts'
import type { RedisArgument } from '../../../../engines/redis/library.ts'
import type { ScriptCall } from '../../../../engines/redis/redis-connection.ts'
import { Channels } from '../../../../engines/redis/channels.ts'
import { plainArgs } from './plain-call.ts'
import { eventsOf, jobsOf, type RawStatus, type RawStepReply, statusOf, stepReplyOf } from './replies.ts'
import { readScript } from './scripts/read.ts'
import { maxAtomicJobs, stepArgs, stepBatches, type StepsCall } from './steps.ts'

/** The most jobs that one script reads. The whole server waits while it runs. */
const maxPageJobs = 10_000

/** A number beyond all entries of the event log. */
const noEntry = Number.MAX_SAFE_INTEGER
const noQuery = 0

/** The numbers of the log's newest entry and of the newest one that was trimmed, and the entries that were read. */
type RawEvents = [newest: number, trimmed: number, ...entries: [number, Buffer][]]

export class RedisJobs implements JobStore {
  readonly atomicJobsMax = maxAtomicJobs
  readonly isBesideKeys = true
  readonly #options: RedisAccess
  readonly #calls: Calls<ScriptCall, unknown>
  readonly #runs: BatchQueue<StepsCall, RawStepReply[], ScriptCall, unknown>
  readonly #channels: Channels

  constructor(options: RedisAccess) {
    const { world, connection, factory, place, timeoutMs } = options
    this.#options = options
    this.#calls = new Calls(world, connection, timeoutMs)
    const batches = stepBatches(place, world.random, options.reserveShare)
    this.#runs = new BatchQueue(this.#calls, batches, { isMutation: true, maxSent: 1 })
    this.#channels = new Channels(world, factory)
    if (connection.closing.aborted) this.#close()
    else connection.closing.addEventListener('abort', this.#close)
  }

  async run(steps: readonly JobStep[], options: CallOptions = {}): Promise<JobStepReply[]> {
    // The most common calls (plain adds, completions and claims) have a faster script.
    const args = plainArgs(steps, maxAtomicJobs)
    if (args !== undefined)
      return (await this.#runs.submit({ steps, args }, options)).map((raw, i) => this.#replyOf(steps[i], raw))
    // Each step becomes a list of script arguments, or an error if it cannot be encoded.
    const encoded = steps.map((step) => stepArgs(step, this.#options.reserveShare))
    const sent = encoded.filter((each) => Array.isArray(each))
    const raw = await this.#runs.submit([String(sent.length), ...flattened(sent, (args) => args)], options)
    const answers = raw.values()
    // Only the encoded steps were sent, so only they have answers.
    return encoded.map((args, i) =>
      Array.isArray(args) ? this.#replyOf(steps[i], answers.next().value) : { refused: 'error', error: args },
    )
  }

  async get(
    queue: string,
    ids: readonly string[],
    options?: CallOptions,
  ): Promise<(StoredJob | undefined)[]> {
    const found = new Map<string, StoredJob>()
    for (let next = 0; next < ids.length;) {
      const page = ids.slice(next, next + maxPageJobs)
      const [count, jobs] = await this.#read<[number, Buffer]>('get', queue, page, options)
      for (const job of jobsOf(jobs)) found.set(job.id, job)
      next += count
    }
    return ids.map((id) => found.get(id))
  }

  async idsWith(queue: string, prefix: string, limit: number, options?: CallOptions): Promise<string[]> {
    return (await this.#read<Buffer[]>('ids', queue, { prefix, limit }, options)).map(String)
  }

  async list(queue: string, query: JobQuery, options?: CallOptions): Promise<StoredJobPage> {
    const { limit, offset = 0, priority, cursor = '' } = query
    // Priorities are 32-bit integers.
    const bounded = {
      ...query,
      offset,
      limit: Math.min(limit, maxPageJobs),
      priority: priority && { min: Math.max(priority.min, -(2 ** 31)), max: Math.min(priority.max, 2 ** 31) },
    }
    const after = Buffer.from(cursor, 'base64url')
    const [jobs, last] = await this.#read<[Buffer, Buffer]>('list', queue, bounded, options, after)
    return { jobs: jobsOf(jobs), cursor: last.length === 0 ? undefined : last.toString('base64url') }
  }

  async status(queue: string, options?: CallOptions): Promise<QueueStatus> {
    return statusOf(await this.#read<RawStatus>('status', queue, noQuery, options))
  }

  async queues(options?: CallOptions): Promise<string[]> {
    return (await this.#read<Buffer[]>('queues', '', noQuery, options)).map(String)
  }

  async *events(queue: string, { after, endOf, signal }: JobEventsOptions): AsyncIterable<JobEventBatch> {
    if (after !== undefined && !/^\d{1,16}-\d{1,16}$/.test(after))
      throw invalidArgument('after', after, "the position of an event, such as '12-3'")
    try {
      yield* endOf === undefined
        ? this.#allEvents(queue, after, signal)
        : this.#endEvents(queue, endOf, after, signal)
    } catch (error) {
      if (signal?.aborted !== true) throw error
    }
  }

  /** Streams only the event that ends one job. It reads the log again whenever an end is announced on a channel. */
  async *#endEvents(
    queue: string,
    id: string,
    after?: string,
    signal?: AbortSignal,
  ): AsyncIterable<JobEventBatch> {
    let woken = Promise.withResolvers<void>()
    let wasAnnounced = after !== undefined
    // A listener is also called without a message, when one may have been lost. One of the two wakes the reader then.
    const onAnnounced = (message: string | undefined): void => {
      if (message === undefined) return
      wasAnnounced = true
      woken.resolve()
    }
    const stopShared = this.#channels.listen(this.#channel(queue, 'ends'), onAnnounced)
    const stopOwn = this.#channels.listen(this.#channel(queue, `ends/${id}`), (message) => {
      onAnnounced(message)
      woken.resolve()
    })
    const [entry = noEntry, seenEvents = 0] = after?.split('-').map(Number) ?? []
    let from = seenEvents > 0 ? entry + 1 : entry
    try {
      for (let isFirst = true; ; isFirst = false) {
        woken = Promise.withResolvers()
        const query = { id, from, wasAnnounced }
        wasAnnounced = false
        const [newest, trimmed, found] = await this.#readLog('ending', queue, query, signal)
        if (isFirst) yield { kind: 'watching', position: after ?? `${newest + 1}-0` }
        if (found !== undefined) yield { kind: 'events', events: eventsOf(...found) }
        else if (from <= trimmed) yield { kind: 'missed', position: `${trimmed + 1}-0` }
        from = newest + 1
        await untilAborted(woken.promise, signal)
      }
    } finally {
      stopShared()
      stopOwn()
    }
  }

  async *#allEvents(queue: string, after?: string, signal?: AbortSignal): AsyncIterable<JobEventBatch> {
    let woken = Promise.withResolvers<void>()
    const stop = this.#channels.listen(this.#channel(queue, 'events'), () => woken.resolve())
    try {
      const [newestAtStart, trimmedAtStart] = await this.#readLog('events', queue, noEntry, signal)
      // `0-0` asks for the oldest retained event, and no position for new events only.
      const position = after === '0-0' ? `${trimmedAtStart + 1}-0` : (after ?? `${newestAtStart + 1}-0`)
      yield { kind: 'watching', position }
      for (let [from = 0, seen = 0] = position.split('-').map(Number); ; seen = 0) {
        woken = Promise.withResolvers()
        const [newest, trimmed, ...entries] = await this.#readLog('events', queue, from, signal)
        if (from <= trimmed) yield { kind: 'missed', position: `${trimmed + 1}-0` }
        const events = entries.flatMap(([entry, bytes]) =>
          eventsOf(entry, bytes).slice(entry === from ? seen : 0),
        )
        if (events.length > 0) yield { kind: 'events', events }
        from = (entries.at(-1)?.[0] ?? newest) + 1
        if (from > newest) await untilAborted(woken.promise, signal)
      }
    } finally {
      stop()
    }
  }

  listen(queue: string, hear: (notice: QueueNotice) => void, worker?: string): () => void {
    if (worker !== undefined) {
      const stopOffers = this.#channels.listen(this.#channel(queue, `offers/${worker}`), () => hear('work'))
      const stopTaken = this.#channels.listen(this.#channel(queue, 'offers'), () => hear('taken'))
      return () => {
        stopOffers()
        stopTaken()
      }
    }
    return this.#channels.listen(this.#channel(queue, 'notices'), (message) => {
      // Any other message, or none, counts as both kinds.
      if (message !== 'taken') hear('work')
      if (message !== 'work') hear('taken')
    })
  }

  close(): Promise<void> {
    return Promise.resolve(this.#close())
  }

  readonly #close = (): void => {
    this.#options.connection.closing.removeEventListener('abort', this.#close)
    this.#runs.close()
    this.#calls.close()
    this.#channels.close()
  }

  #replyOf(step: JobStep | undefined, raw: RawStepReply | undefined): JobStepReply {
    const reply = stepReplyOf(step as JobStep, raw as RawStepReply)
    if (reply.refused === 'error' && isStoreFull(reply.error)) this.#options.makeRoom()
    return reply
  }

  /** Reads from the event log, and retries through an outage as a watch does. */
  async #readLog(name: string, queue: string, query: unknown, signal?: AbortSignal): Promise<RawEvents> {
    for (;;) {
      try {
        return await this.#read(name, queue, query, { signal })
      } catch (error) {
        if (!isAlthingError(error, 'timeout') && !mayPass(asAlthingError(error))) throw error
      }
    }
  }

  #channel(queue: string, name: string): string {
    return `{${this.#options.place.name}}:queues/${queue}/${name}`
  }

  #read<Reply>(
    name: string,
    queue: string,
    argument: unknown,
    options: CallOptions = {},
    cursor: RedisArgument = '',
  ): Promise<Reply> {
    const call = { script: readScript, args: [name, queue, JSON.stringify(argument), cursor] }
    return this.#calls.repeat(options, (attempt) => this.#calls.run(() => call, attempt) as Promise<Reply>)
  }
}
