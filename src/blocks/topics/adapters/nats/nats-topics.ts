import type {
  AppendRequest,
  Log,
  LogCapabilities,
  Partition,
  PartitionState,
  ReadReply,
  ReadRequest,
  TopicSettings,
} from '../../../../core/contracts/log.ts'
import { type LogCall, LogCalls } from '../server-log/log-calls.ts'
import { beforeStart, keyOf, type LogServer, noPartition, pastEnd } from '../server-log/log-server.ts'
import { ServerLog } from '../server-log/server-log.ts'
import { Turns } from '../server-log/turns.ts'
import { WaitingReads } from '../server-log/waiting-reads.ts'
import { natsError } from '../../../../engines/nats/nats-errors.ts'
import type { StreamInfo } from '../../../../engines/nats/nats-library.ts'
import { PartitionStream, type StreamView } from './partition-stream.ts'
import { TopicStreams } from './topic-streams.ts'
import type { NatsAccess } from '../../../../engines/engine-adapters.ts'

/** After a longer pause, a writer first reads the stream's state, so that its message carries a recent position. */
const freshMs = 100

/** The log of topics beside a store in NATS, with a JetStream stream for each partition. It shares the connection. */
export function natsLog(nats: NatsAccess, timeoutMs: number, durability: LogCapabilities['durability']): Log {
  return new ServerLog(
    new LogCalls(nats.world, timeoutMs, natsError, nats.healthSlot),
    new NatsTopics(nats, durability),
  )
}

interface Snapshot extends StreamView {
  readonly stream: PartitionStream
  readonly known: KnownPartition
  readonly info: StreamInfo
}

interface KnownPartition {
  readonly stream: PartitionStream
  /** Fires at a reconnect. A server that was away may have lost messages, and have others at their sequences. */
  readonly lost: AbortSignal
  appendedMs: number
}

class NatsTopics implements LogServer {
  readonly capabilities: LogCapabilities
  readonly #nats: NatsAccess
  readonly #streams: TopicStreams
  readonly #waiting: WaitingReads
  readonly #turns = new Turns()
  readonly #partitions = new Map<string, KnownPartition>()
  readonly #subscriptions = new Map<string, { unsubscribe(): void }>()
  #lost: AbortSignal | undefined
  #reconnectCount = 0

  constructor(nats: NatsAccess, durability: LogCapabilities['durability']) {
    this.capabilities = {
      durability,
      idempotence: true,
      fencing: false,
      transactions: 'none',
      compaction: false,
      retentionBySize: true,
      restoresOffsets: false,
    }
    this.#nats = nats
    this.#streams = new TopicStreams(nats)
    this.#waiting = new WaitingReads(nats.world)
  }

  continuity(): string {
    if (this.#lost !== this.#nats.lost()) this.#reconnectCount++
    this.#lost = this.#nats.lost()
    return String(this.#reconnectCount)
  }

  create(topic: TopicSettings, call: LogCall): Promise<void> {
    return this.#streams.create(topic, call)
  }

  topics(): Promise<readonly TopicSettings[]> {
    return this.#streams.list()
  }

  remove(topic: string, call: LogCall): Promise<void> {
    return this.#streams.remove(topic, call)
  }

  append(to: Partition, request: AppendRequest, call: LogCall): Promise<number> {
    const { world, connection } = this.#nats
    const key = keyOf(to)
    return this.#turns.take(key, call.signal, async () => {
      const known = this.#known(key)
      const isFresh = known !== undefined && world.clock.monotonicMs() - known.appendedMs < freshMs
      const partition = isFresh ? known : (await this.#readState(to)).known
      partition.appendedMs = -Infinity
      const offset = await partition.stream.append(request, call)
      partition.appendedMs = world.clock.monotonicMs()
      if (!connection.isClosed()) connection.publish(this.#streams.noticesOf(to))
      return offset
    })
  }

  read(from: Partition, request: Required<ReadRequest>, { signal }: LogCall): Promise<ReadReply> {
    const { offset, bytesMax, waitMs } = request
    const key = keyOf(from)
    if (waitMs > 0 && !this.#subscriptions.has(key)) {
      // The server gets this subscription before the read that follows on the same connection.
      const callback = (): void => this.#waiting.wake(key)
      const subscription = this.#nats.connection.subscribe(this.#streams.noticesOf(from), { callback })
      this.#subscriptions.set(key, subscription)
    }
    return this.#waiting.read(key, request, signal, async () => {
      const snapshot = await this.#readState(from)
      const { start, next } = snapshot.end
      if (offset < start) throw beforeStart(from, offset, start)
      if (offset > next) throw pastEnd(from, offset, next)
      return offset === next
        ? { records: [], next, highWatermark: next }
        : await snapshot.stream.read(snapshot, offset, bytesMax)
    })
  }

  async state(of: Partition): Promise<PartitionState> {
    const { end, info } = await this.#readState(of)
    const leader = info.cluster?.leader
    return {
      start: end.start,
      highWatermark: end.next,
      bytes: info.state.bytes,
      ...(leader && { leader }),
      open: [],
    }
  }

  async offsetAt(of: Partition, timeMs: number): Promise<number> {
    const snapshot = await this.#readState(of)
    const found = await snapshot.stream.firstThat(snapshot, ({ message }) => message.timeMs >= timeMs)
    return Math.max(snapshot.end.start, found?.before.next ?? snapshot.end.next)
  }

  async trim(of: Partition, offset: number, call: LogCall): Promise<void> {
    const snapshot = await this.#readState(of)
    if (offset > snapshot.end.next) throw pastEnd(of, offset, snapshot.end.next)
    await snapshot.stream.trim(snapshot, offset, call)
  }

  /** Trims each partition by age and size. JetStream's `max_age` would delete the last message, and so the offset. */
  async applyRetention({ name }: TopicSettings, call: LogCall): Promise<void> {
    const settings = await this.#streams.settings(name)
    const { partitions, retentionMs = Infinity, retentionBytes = Infinity } = settings
    const oldestMs = this.#nats.world.clock.wallMs() - retentionMs
    for (let partition = 0; partition < partitions; partition++) {
      const snapshot = await this.#readState({ topic: name, partition })
      const { end, stream } = snapshot
      // Find the oldest message to keep. The newest is never deleted for its size.
      const kept = await stream.firstThat(snapshot, ({ before, message }) => {
        const fits = end.bytes - before.bytes <= retentionBytes || before.next + message.count === end.next
        return fits && message.timeMs >= oldestMs
      })
      const offset = kept?.before.next ?? end.next
      if (offset > end.start) await stream.trim(snapshot, offset, call)
    }
  }

  close(): Promise<void> {
    if (!this.#nats.connection.isClosed()) for (const each of this.#subscriptions.values()) each.unsubscribe()
    return Promise.resolve()
  }

  async #readState(at: Partition): Promise<Snapshot> {
    const key = keyOf(at)
    const info = await this.#streams.info(at)
    if (info === undefined) {
      this.#partitions.delete(key)
      this.#subscriptions.get(key)?.unsubscribe()
      this.#subscriptions.delete(key)
      throw noPartition(at)
    }
    const subject = String(info.config['subjects'])
    let known = this.#known(key)
    if (known?.stream.subject !== subject) {
      const stream = new PartitionStream(this.#nats, this.#streams.nameOf(at), subject)
      known = { stream, lost: this.#nats.lost(), appendedMs: -Infinity }
      this.#partitions.set(key, known)
    }
    const { stream } = known
    return { ...(await stream.view(info.state.first_seq, info.state.last_seq)), stream, known, info }
  }

  #known(key: string): KnownPartition | undefined {
    const known = this.#partitions.get(key)
    return known?.lost.aborted === false ? known : undefined
  }
}
