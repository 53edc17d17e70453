import { isAlthingError } from '../../../../core/contracts/errors.ts'
import type {
  AppendReply,
  AppendRequest,
  Log,
  LogCapabilities,
  NativeTransactions,
  Partition,
  PartitionState,
  ReadReply,
  ReadRequest,
  SharedTopics,
  TopicSettings,
} from '../../../../core/contracts/log.ts'
import {
  checkAppend,
  checkMarker,
  checkPartition,
  checkRead,
  checkTopic,
  checkTopicName,
} from '../../../../core/contracts/log-arguments.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'
import { wholeNumber } from '../../../../core/contracts/whole-number.ts'
import type { LogCalls } from './log-calls.ts'
import type { LogServer } from './log-server.ts'
import { RetentionUpkeep } from './retention-upkeep.ts'

/** A read behind an open transaction ends after this long, so that the reader can check whether the writer died. */
const blockedWaitMs = 5_000

/** {@link Log} on an external server. It validates arguments, and retries the attempts of a `LogServer`. */
export class ServerLog implements Log {
  readonly capabilities: LogCapabilities
  readonly native?: NativeTransactions
  readonly shared?: SharedTopics
  readonly endTransaction?: Log['endTransaction']
  readonly #calls: LogCalls
  readonly #server: LogServer
  readonly #upkeep: RetentionUpkeep | undefined
  #closing: Promise<void> | undefined

  constructor(calls: LogCalls, server: LogServer) {
    this.capabilities = server.capabilities
    if (server.native !== undefined) this.native = server.native
    if (server.shared !== undefined) this.shared = server.shared
    if (server.endTransaction !== undefined)
      this.endTransaction = async (of, marker, options = {}) => {
        checkPartition(of)
        checkMarker(marker)
        await calls.run('change', options, async (call) => await server.endTransaction?.(of, marker, call))
      }
    this.#calls = calls
    this.#server = server
    this.#upkeep = server.applyRetention === undefined ? undefined : new RetentionUpkeep(calls, server)
  }

  continuity(): string {
    return `${this.#calls.outageCount}/${this.#server.continuity?.()}`
  }

  async create(topic: TopicSettings, options: CallOptions = {}): Promise<void> {
    const settings = checkTopic(topic, this.capabilities)
    await this.#calls.run('change', options, (call) => this.#server.create(settings, call))
    this.#upkeep?.follow(settings)
  }

  async topics(options: CallOptions = {}): Promise<readonly TopicSettings[]> {
    const topics = await this.#calls.run('read', options, () => this.#server.topics())
    return topics.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  }

  async remove(topic: string, options: CallOptions = {}): Promise<void> {
    checkTopicName(topic)
    await this.#calls.run('change', options, async (call) => {
      try {
        await this.#server.remove(topic, call)
      } catch (error) {
        // An earlier attempt, whose answer was lost, may have removed it.
        if (!isAlthingError(error, 'not-found') || call.outcome === 'none') throw error
      }
    })
  }

  async append(to: Partition, request: AppendRequest, options: CallOptions = {}): Promise<AppendReply> {
    checkPartition(to)
    checkAppend(request, this.capabilities)
    const kind = request.producer === undefined ? 'single change' : 'change'
    const offset = await this.#calls.run(kind, options, (call) => this.#server.append(to, request, call))
    this.#upkeep?.appended(to.topic, request.records)
    return { offset }
  }

  async read(from: Partition, request: ReadRequest, options: CallOptions = {}): Promise<ReadReply> {
    checkPartition(from)
    const { offset, bytesMax, waitMs } = checkRead(request)
    const { clock } = this.#calls.world
    const endMs = clock.monotonicMs() + waitMs
    const continuity = this.continuity()
    return await this.#calls.run('read', { ...options, waitMs }, async (call) => {
      for (;;) {
        const leftMs = Math.max(0, Math.ceil(endMs - clock.monotonicMs()))
        const attempt = { offset, bytesMax, waitMs: Math.min(leftMs, this.#server.lookEveryMs ?? 1_000) }
        const reply = await this.#server.read(from, attempt, call)
        const isBlocked = reply.highWatermark > offset && waitMs - leftMs >= blockedWaitMs
        // After an outage or a failover, return at once, so that the reader checks that no messages were lost.
        if (this.continuity() !== continuity) return reply
        if (reply.next > offset || isBlocked || leftMs === 0 || call.signal.aborted) return reply
      }
    })
  }

  async state(of: Partition, options: CallOptions = {}): Promise<PartitionState> {
    checkPartition(of)
    return await this.#calls.run('read', options, () => this.#server.state(of))
  }

  async offsetAt(of: Partition, timeMs: number, options: CallOptions = {}): Promise<number> {
    checkPartition(of)
    wholeNumber('timeMs', timeMs, 0)
    return await this.#calls.run('read', options, () => this.#server.offsetAt(of, timeMs))
  }

  async trim(of: Partition, offset: number, options: CallOptions = {}): Promise<void> {
    checkPartition(of)
    wholeNumber('offset', offset, 0)
    await this.#calls.run('change', options, (call) => this.#server.trim(of, offset, call))
  }

  close(): Promise<void> {
    this.#upkeep?.close()
    this.#calls.close()
    this.#closing ??= this.#server.close()
    return this.#closing
  }
}
