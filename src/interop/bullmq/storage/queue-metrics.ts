// Counts the jobs that finish in each minute, for workers with BullMQ's `metrics` option.
import { sliceOf } from './job-lists.ts'
import type { QueueData } from './queue-data.ts'

export interface Metrics {
  /**
   * The total number of finished jobs (`count`), the time of the last data point (`prevTS`), and the total at
   * that time (`prevCount`).
   */
  readonly meta: { readonly count: number; readonly prevTS: number; readonly prevCount: number }
  /** The number of jobs finished in each minute, newest first. */
  readonly data: number[]
  readonly count: number
}

/** Common periods in minutes, for a worker's `metrics.maxDataPoints` option. */
export const MetricsTime = {
  ONE_MINUTE: 1,
  FIVE_MINUTES: 5,
  FIFTEEN_MINUTES: 15,
  THIRTY_MINUTES: 30,
  ONE_HOUR: 60,
  ONE_WEEK: 10_080,
  TWO_WEEKS: 20_160,
  ONE_MONTH: 80_640,
} as const

const minuteOf = (ms: number): number => Math.floor(ms / 60_000)

/** Counts a finished job. The first job of a new minute also adds a point for each minute that has passed. */
export function countEnd({ editor, keys }: QueueData, type: string, atMs: number, maxPoints: number) {
  const metaKey = keys.of('metrics', type, 'meta')
  const pointsKey = keys.of('metrics', type, 'points')
  return editor.run(
    async (edit) => {
      const { count = 0, prevTS = atMs, prevCount = 0 } = (await edit.read<Metrics['meta']>(metaKey)) ?? {}
      const minutesPassed = Math.min(minuteOf(atMs) - minuteOf(prevTS), maxPoints)
      if (minutesPassed <= 0) return edit.write(metaKey, { count: count + 1, prevTS, prevCount })
      // The points are newest first. The jobs since the last point go to the oldest new minute.
      const newer = Array.from({ length: minutesPassed }, (_, i) =>
        i === minutesPassed - 1 ? count - prevCount : 0,
      )
      edit.write(pointsKey, newer.concat((await edit.read<number[]>(pointsKey)) ?? []).slice(0, maxPoints))
      edit.write(metaKey, { count: count + 1, prevTS: atMs, prevCount: count })
    },
    { lane: metaKey },
  )
}

export function readMetrics({ editor, keys }: QueueData, type: string, start: number, end: number) {
  return editor.run(async (edit): Promise<Metrics> => {
    const meta = await edit.read<Metrics['meta']>(keys.of('metrics', type, 'meta'))
    const points = (await edit.read<number[]>(keys.of('metrics', type, 'points'))) ?? []
    return {
      meta: meta ?? { count: 0, prevTS: 0, prevCount: 0 },
      data: sliceOf(points, start, end),
      count: points.length,
    }
  })
}
