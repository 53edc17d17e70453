import { setTimeout } from 'node:timers/promises'
import { openStreamByHand } from '../streams/by-hand.ts'
import { openOurStream } from '../streams/our-stream.ts'
import type { BenchEvent, Side, StreamDriver, StreamLogic } from '../streams/stream-driver.ts'
import { LatencyHistogram } from './latency-histogram.ts'
import type { StreamsReport, StreamsRequest } from './load.ts'

const keys = 10_000
/** Over all sides, ten for each millisecond of event time. */
const events = 400_000
/** Ten events for each key and window; about one partner for five events. */
const spansMs = { window: 10_000, join: 100 }
const liveSpansMs = { window: 100, join: 100 }
const liveKeys = 1_000
const livePerTick = 20
const liveMs = 4_000
const liveWarmUpMs = 1_000

/** First the rate over events that wait; then, at about 2,000 events a second on each side, the time from a result's event time to its reader. */
export async function runStreams({ subject, url, logic: kind }: StreamsRequest): Promise<StreamsReport> {
  const sides: readonly Side[] = kind === 'window' ? ['left'] : ['left', 'right']
  const using = async <T>(logic: StreamLogic, work: (driver: StreamDriver) => Promise<T>): Promise<T> => {
    const name = `bench${process.pid}-${logic.spanMs}-${Date.now()}`
    const driver =
      subject === 'by hand'
        ? openStreamByHand(url, name, logic)
        : await openOurStream(url, name, logic, subject === 'shuffled')
    try {
      return await work(driver)
    } finally {
      await driver.close()
    }
  }
  return {
    ...(await using({ kind, spanMs: spansMs[kind] }, (driver) => rateOf(driver, sides))),
    ...(await using({ kind, spanMs: liveSpansMs[kind] }, (driver) => delaysOf(driver, sides))),
  }
}

async function rateOf(
  driver: StreamDriver,
  sides: readonly Side[],
): Promise<Pick<StreamsReport, 'rate' | 'results'>> {
  const count = events / sides.length
  const nextKey = keysOf(keys)
  for (let from = 0; from < count; from += 5_000)
    for (const side of sides)
      await driver.publish(
        side,
        Array.from({ length: 5_000 }, (_, i) => ({ key: nextKey(), at: 1e12 + Math.floor((from + i) / 10) })),
      )
  const beganMs = performance.now()
  await driver.catchUp(count)
  const rate = (events * 1_000) / (performance.now() - beganMs)
  let [length, sum] = [0, 0]
  await driver.results(({ key, at, n }) => {
    length++
    sum += (Number(key.slice(4)) + (at % 1e6)) * n
  })
  return { rate, results: `${length} results, sum ${sum}` }
}

async function delaysOf(
  driver: StreamDriver,
  sides: readonly Side[],
): Promise<Pick<StreamsReport, 'p50Ms' | 'p99Ms'>> {
  const histogram = new LatencyHistogram()
  const over = new AbortController()
  const nextKey = keysOf(liveKeys)
  const working = driver.follow(over.signal)
  let fromMs = Number.POSITIVE_INFINITY
  const reading = driver.results(({ at }) => {
    fromMs = Math.min(fromMs, Date.now() + liveWarmUpMs)
    if (at >= fromMs) histogram.record(performance.timeOrigin + performance.now() - at)
  }, over.signal)
  while (Date.now() < fromMs + liveMs) {
    const tick = (): BenchEvent[] =>
      Array.from({ length: livePerTick }, () => ({ key: nextKey(), at: Date.now() }))
    await Promise.all([setTimeout(10), ...sides.map((side) => driver.publish(side, tick()))])
  }
  over.abort()
  await Promise.all([working, reading])
  return { p50Ms: histogram.percentileMs(50), p99Ms: histogram.percentileMs(99) }
}

/** The same random keys in every process. */
function keysOf(count: number): () => string {
  let state = 1
  return () => {
    state = (state * 48_271) % 2_147_483_647
    return `user${state % count}`
  }
}
