import { type ChainableCommander, Redis } from 'ioredis'
import type { BenchEvent, BenchResult, Side, StreamDriver, StreamLogic } from './stream-driver.ts'

type Entry = readonly [id: string, fields: readonly [string, string]]
type Emit = (result: BenchResult) => void

/** The logic, with all its state in memory. */
interface Logic {
  readonly sides: readonly Side[]
  take(side: Side, event: BenchEvent, emit: Emit): void
  /** Adds what it needs after a crash to the commit. */
  keep(commit: ChainableCommander, isLast: boolean, emit: Emit): void
}

const readCount = 4_000
/** As ours does by default. */
const catchUpCommitMs = 250

/** The same jobs written by hand over Redis Streams, for one process and events that come in order. Results and positions are written in one MULTI. */
export function openStreamByHand(url: string, name: string, { kind, spanMs }: StreamLogic): StreamDriver {
  const [writer, worker, reader] = [0, 1, 2].map(() => new Redis(url, { protocol: 2 })) as [
    Redis,
    Redis,
    Redis,
  ]
  const logic = kind === 'window' ? counting(name, spanMs) : pairing(spanMs)
  const work = async (commitEveryMs: number, isOver: (taken: number) => boolean): Promise<void> => {
    const positions = new Map(logic.sides.map((side) => [`${name}:${side}`, '0']))
    let commit = worker.multi()
    const emit: Emit = (result) => void commit.xadd(`${name}:results`, '*', 'd', JSON.stringify(result))
    for (let taken = 0, committedMs = performance.now(); !isOver(taken);) {
      const read = await worker.xread(
        'COUNT',
        readCount,
        'BLOCK',
        100,
        'STREAMS',
        ...positions.keys(),
        ...positions.values(),
      )
      for (const [stream, entries] of (read ?? []) as unknown as [string, Entry[]][]) {
        const side = stream.slice(name.length + 1) as Side
        for (const [, [, text]] of entries) logic.take(side, JSON.parse(text) as BenchEvent, emit)
        positions.set(stream, (entries.at(-1) as Entry)[0])
        taken += entries.length
      }
      if (performance.now() - committedMs < commitEveryMs && !isOver(taken)) continue
      logic.keep(commit, isOver(taken), emit)
      await commit.hset(`${name}:positions`, positions).exec()
      commit = worker.multi()
      committedMs = performance.now()
    }
  }
  return {
    publish(side, events) {
      const pipeline = writer.pipeline()
      for (const event of events) pipeline.xadd(`${name}:${side}`, '*', 'd', JSON.stringify(event))
      return pipeline.exec()
    },
    catchUp: (count) => work(catchUpCommitMs, (taken) => taken === count * logic.sides.length),
    follow: (signal) => work(0, () => signal.aborted),
    async results(handle, signal) {
      for (let last = '0'; signal?.aborted !== true;) {
        const read = await reader.xread('COUNT', readCount, 'BLOCK', 100, 'STREAMS', `${name}:results`, last)
        if (read === null && signal === undefined) return
        for (const [id, [, text]] of (read?.[0]?.[1] ?? []) as unknown as Entry[]) {
          handle(JSON.parse(text) as BenchResult)
          last = id
        }
      }
    },
    async close() {
      await writer.flushall()
      await Promise.all([writer, worker, reader].map((client) => client.quit()))
    },
  }
}

/** The counts of the open window that have changed go to a hash. */
function counting(name: string, sizeMs: number): Logic {
  const counts = new Map<string, number>()
  const changed = new Set<string>()
  let endMs = 0
  let hasClosed = false
  const close = (emit: Emit): void => {
    for (const [key, n] of counts) emit({ key, at: endMs, n })
    counts.clear()
    changed.clear()
    hasClosed = true
  }
  return {
    sides: ['left'],
    take(_side, { key, at }, emit) {
      if (at >= endMs) close(emit)
      endMs = at - (at % sizeMs) + sizeMs
      counts.set(key, (counts.get(key) ?? 0) + 1)
      changed.add(key)
    },
    keep(commit, isLast, emit) {
      if (isLast) close(emit)
      if (hasClosed) commit.del(`${name}:counts`)
      if (changed.size > 0)
        commit.hset(`${name}:counts`, new Map([...changed].map((key) => [key, counts.get(key) ?? 0])))
      changed.clear()
      hasClosed = false
    },
  }
}

/** It stores no state: after a crash it would read the last events again. */
function pairing(withinMs: number): Logic {
  const waiting = { left: new Map<string, number[]>(), right: new Map<string, number[]>() }
  const latest = { left: 0, right: 0 }
  return {
    sides: ['left', 'right'],
    take(side, { key, at }, emit) {
      const other = side === 'left' ? 'right' : 'left'
      for (const otherAt of waiting[other].get(key) ?? [])
        if (Math.abs(otherAt - at) <= withinMs) emit({ key, at: Math.max(at, otherAt), n: 1 })
      const own = waiting[side].get(key) ?? []
      while (own.length > 0 && (own[0] as number) < latest[other] - withinMs) own.shift()
      own.push(at)
      waiting[side].set(key, own)
      latest[side] = at
    },
    keep() {},
  }
}
