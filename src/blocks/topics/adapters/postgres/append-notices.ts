// Wakes topic reads that wait for messages in PostgreSQL. `NOTIFY` holds a server-wide lock while its transaction
// commits, so an append never sends one. Its client sends one afterwards, for all recent appends, in a transaction that
// has nothing to sync. Each partition has a channel; appends of events notify a common one from SQL. One poll for all
// waiting reads finds the rest: users' transactions, dead producers, and everything behind a connection pooler.
import { createHash } from 'node:crypto'
import { detached } from '../../../../core/base/async-context.ts'
import { textFromBytes } from '../../../../core/base/bytes.ts'
import { untilTickMs } from '../../../../core/contracts/beat.ts'
import type { Partition, ReadReply, ReadRequest } from '../../../../core/contracts/log.ts'
import { pause } from '../../../../core/contracts/waiting.ts'
import { ServerListener } from '../../../../engines/polling/server-listener.ts'
import type { BlockTables } from '../../../../engines/postgres/block-tables.ts'
import { keyOf } from '../server-log/log-server.ts'
import { WaitingReads } from '../server-log/waiting-reads.ts'

const notifyEveryMs = 20
const pollMs = { min: 25, max: 250 }
/** How often a waiting read also polls for the offset after its own, to learn whether a transaction blocks it. */
const probeEveryMs = 2_000
/** A partition's channel is dropped once no read has waited there for this long. */
const lingerMs = 2_000

export class AppendNotices {
  readonly #tables: BlockTables
  readonly #closing: AbortSignal
  readonly #channel: string
  readonly #reads: WaitingReads
  readonly #listener: ServerListener
  readonly #partitions = new Map<string, { readonly listener: ServerListener; neededMs: number }>()
  readonly #waiting = new Set<
    Partition & { readonly offset: number; readonly server: string; probeAtMs: number }
  >()
  readonly #unannounced = new Set<string>()
  #isAnnouncing = false
  #isPolling = false

  constructor(tables: BlockTables, closing: AbortSignal) {
    const { world, place } = tables.access
    this.#tables = tables
    this.#closing = closing
    this.#channel = `${place.channel}:log`
    this.#reads = new WaitingReads(world)
    this.#listener = this.#listenerOn(this.#channel)
    closing.addEventListener('abort', () => {
      this.#listener.stop()
      this.#leaveUnused(Infinity)
    })
  }

  /** Wakes only this client's reads. That is enough if the commit has notified the other clients. */
  wake(of: Partition): void {
    this.#reads.wake(keyOf(of))
  }

  appended(to: Partition): void {
    this.wake(to)
    this.#unannounced.add(keyOf(to))
    if (!this.#isAnnouncing) void detached(() => this.#announce())
  }

  async read(
    from: Partition,
    request: Required<ReadRequest>,
    signal: AbortSignal,
    readOnce: () => Promise<ReadReply>,
  ): Promise<ReadReply> {
    const probeAtMs = this.#tables.access.world.clock.monotonicMs() + probeEveryMs
    const { server } = this.#tables.access.connection.timeline
    const waiting = { ...from, offset: request.offset, server, probeAtMs }
    try {
      return await this.#reads.read(keyOf(from), request, signal, async () => {
        const reply = await readOnce()
        if (request.waitMs === 0 || reply.next > request.offset || signal.aborted) return reply
        this.#waiting.add(waiting)
        this.#follow(keyOf(from))
        if (!this.#isPolling) void detached(() => this.#poll())
        return reply
      })
    } finally {
      this.#waiting.delete(waiting)
    }
  }

  #listenerOn(channel: string): ServerListener {
    const { world, connection } = this.#tables.access
    return new ServerListener(world, (events) => connection.listenTo(channel, events), {
      listening: () => {},
      heard: (key) => this.#reads.wake(textFromBytes(key)),
      broken: () => {},
    })
  }

  #channelOf(key: string): string {
    return `althing:${createHash('sha256').update(`${this.#channel}:${key}`).digest('base64url').slice(0, 16)}`
  }

  #follow(key: string): void {
    if (this.#closing.aborted) return
    const listener = this.#partitions.get(key)?.listener ?? this.#listenerOn(this.#channelOf(key))
    this.#partitions.set(key, { listener, neededMs: this.#tables.access.world.clock.monotonicMs() })
    detached(() => listener.start())
  }

  #leaveUnused(sinceMs: number): void {
    for (const [key, { listener, neededMs }] of this.#partitions)
      if (neededMs < sinceMs && this.#partitions.delete(key)) listener.stop()
  }

  async #announce(): Promise<void> {
    this.#isAnnouncing = true
    const text = `select set_config('synchronous_commit', 'off', true), pg_notify(channel, key)
from unnest($1::text[], $2::text[]) n(key, channel)`
    while (this.#unannounced.size > 0 && !this.#closing.aborted) {
      const keys = [...this.#unannounced]
      const values = [keys, keys.map((key) => this.#channelOf(key))]
      this.#unannounced.clear()
      // Polls make up for a lost notification.
      await this.#tables.run({ name: 'althing_announce_appends', text, values }).catch(() => {})
      await pause(this.#tables.access.world, notifyEveryMs, this.#closing)
    }
    this.#isAnnouncing = false
  }

  async #poll(): Promise<void> {
    this.#isPolling = true
    this.#listener.start()
    const { world } = this.#tables.access
    for (let delayMs = pollMs.min; ;) {
      await pause(world, delayMs < pollMs.max ? delayMs : untilTickMs(world.clock, delayMs), this.#closing)
      if (this.#waiting.size === 0 || this.#closing.aborted) break
      delayMs = (await this.#wakeDue()) ? pollMs.min : Math.min(pollMs.max, delayMs * 1.25)
    }
    this.#isPolling = false
  }

  /** Polls once, and wakes the reads that have news or are blocked. Returns whether any had news. */
  async #wakeDue(): Promise<boolean> {
    const nowMs = this.#tables.access.world.clock.monotonicMs()
    const reads = [...this.#waiting]
    for (const read of reads) this.#follow(keyOf(read))
    this.#leaveUnused(nowMs - lingerMs)
    const probed = reads.filter(({ probeAtMs }) => probeAtMs <= nowMs)
    for (const read of probed) read.probeAtMs = nowMs + probeEveryMs
    const queries = [...reads, ...probed.map((read) => ({ ...read, offset: read.offset + 1 }))]
    const columns = (['topic', 'partition', 'offset'] as const).map((name) =>
      queries.map((read) => read[name]),
    )
    const { poll, place } = this.#tables.access
    const polled = poll?.call(`${place.schema}.log_poll`, columns) ?? this.#tables.call('log_poll', columns)
    // After a failure, wake all reads. Each then queries by itself, and so reports the error.
    const changed = new Set((await polled.catch(() => queries.keys())) as Iterable<number>)
    // After a failover, a partition may have the same length and other messages.
    const { server } = this.#tables.access.connection.timeline
    const due = reads.filter((read, i) => changed.has(i) || read.server !== server)
    // If the next offset is in range and has nothing to read either, an open transaction blocks the reader.
    const blocked = probed.filter((_, i) => !changed.has(reads.length + i))
    for (const read of [...due, ...blocked]) this.wake(read)
    return due.length > 0
  }
}
