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
const probeEveryMs = 2_000

/**
 * Wakes reads that wait. `NOTIFY` holds a server-wide lock while its transaction commits, so an append never sends one.
 * Its client sends one afterwards, for all recent appends, in a transaction that has nothing to sync.
 * One poll for all waiting reads finds the rest: users' transactions, dead producers, and everything behind a pooler.
 */
export class AppendNotices {
  readonly #tables: BlockTables
  readonly #closing: AbortSignal
  readonly #channel: string
  readonly #reads: WaitingReads
  readonly #listener: ServerListener
  readonly #waiting = new Set<Partition & { readonly offset: number; probeAtMs: number }>()
  readonly #unannounced = new Set<string>()
  #isAnnouncing = false
  #isPolling = false

  constructor(tables: BlockTables, closing: AbortSignal) {
    const { world, connection, place } = tables.access
    this.#tables = tables
    this.#closing = closing
    this.#channel = `${place.channel}:log`
    this.#reads = new WaitingReads(world)
    this.#listener = new ServerListener(world, (events) => connection.listenTo(this.#channel, events), {
      listening: () => {},
      heard: (key) => this.#reads.wake(textFromBytes(key)),
      broken: () => {},
    })
    closing.addEventListener('abort', () => this.#listener.stop())
  }

  /** Wakes only this client's reads. It suffices for events, whose commit notifies other clients. */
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
    look: () => Promise<ReadReply>,
  ): Promise<ReadReply> {
    const probeAtMs = this.#tables.access.world.clock.monotonicMs() + probeEveryMs
    const waiting = { ...from, offset: request.offset, probeAtMs }
    try {
      return await this.#reads.read(keyOf(from), request, signal, async () => {
        const reply = await look()
        if (request.waitMs === 0 || reply.next > request.offset || signal.aborted) return reply
        this.#waiting.add(waiting)
        if (!this.#isPolling) void detached(() => this.#poll())
        return reply
      })
    } finally {
      this.#waiting.delete(waiting)
    }
  }

  async #announce(): Promise<void> {
    this.#isAnnouncing = true
    while (this.#unannounced.size > 0 && !this.#closing.aborted) {
      const values = [this.#channel, [...this.#unannounced]]
      this.#unannounced.clear()
      const text = 'select pg_notify($1, key) from unnest($2::text[]) key'
      // Polls make up for a lost notification.
      await this.#tables.run({ text, values }).catch(() => {})
      await pause(this.#tables.access.world, notifyEveryMs, this.#closing)
    }
    this.#isAnnouncing = false
  }

  async #poll(): Promise<void> {
    this.#isPolling = true
    this.#listener.start()
    const { world } = this.#tables.access
    for (let delayMs = pollMs.min; ; ) {
      await pause(world, delayMs < pollMs.max ? delayMs : untilTickMs(world.clock, delayMs), this.#closing)
      if (this.#waiting.size === 0 || this.#closing.aborted) break
      delayMs = (await this.#wakeDue()) ? pollMs.min : Math.min(pollMs.max, delayMs * 1.25)
    }
    this.#isPolling = false
  }

  /** Also wakes reads that an open transaction blocks. A probe finds them: the following offset exists, but cannot be read either. */
  async #wakeDue(): Promise<boolean> {
    const nowMs = this.#tables.access.world.clock.monotonicMs()
    const reads = [...this.#waiting]
    const probed = reads.filter(({ probeAtMs }) => probeAtMs <= nowMs)
    for (const read of probed) read.probeAtMs = nowMs + probeEveryMs
    const asked = [...reads, ...probed.map((read) => ({ ...read, offset: read.offset + 1 }))]
    const columns = (['topic', 'partition', 'offset'] as const).map((name) => asked.map((read) => read[name]))
    // After a failure all reads look for themselves, and so report it.
    const answered = new Set(await this.#tables.call<number[]>('log_poll', columns).catch(() => asked.keys()))
    const due = reads.filter((_, i) => answered.has(i))
    const blocked = probed.filter((_, i) => !answered.has(reads.length + i))
    for (const read of [...due, ...blocked]) this.wake(read)
    return due.length > 0
  }
}
