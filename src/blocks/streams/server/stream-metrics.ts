import { seconds } from '../../../core/metrics/metric-table.ts'
import { blockMetrics } from '../../../server/metrics/block-metrics.ts'
import { jobsPrefix } from '../jobs/job-records.ts'
import { serveStreams } from '../operating/serve-streams.ts'

export const plugin = blockMetrics({
  prefix: jobsPrefix,
  read: async ({ store, world, timeoutMs }) => {
    const call = { timeoutMs: timeoutMs / 2 }
    return await serveStreams({ store, world }, async (streams) => {
      const jobs = (await streams.list(call)).map(async ({ name: job }) => {
        const { stages = [] } = (await streams.describe(job, call).catch(() => undefined)) ?? {}
        return stages.map((stage) => ({ job, stage: stage.name, ...stage.totals }))
      })
      return (await Promise.all(jobs)).flat()
    })
  },
  table: {
    'stream_lag{stream,stage}': [
      'Messages of its topics that a stage of a stream job has not read yet',
      (stages) => stages.map(({ job, stage, lag }) => [job, stage, lag]),
    ],
    'stream_late_events_total{stream,stage}': [
      'Events that came to a stage after its watermark had passed them',
      (stages) => stages.map(({ job, stage, eventsLate }) => [job, stage, eventsLate]),
    ],
    'stream_watermark_timestamp_seconds{stream,stage}': [
      'The lowest watermark of a stage',
      (stages) => stages.map(({ job, stage, watermarkMs }) => [job, stage, seconds(watermarkMs)]),
    ],
  },
})
