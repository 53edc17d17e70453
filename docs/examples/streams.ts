import { open } from 'althing'
import { aggregates, type Flow, type WindowResult } from 'althing/streams'

const althing = await open('memory:')
const clicks = althing.topics.open<{ page: string; at: number }>('clicks')
const counts = althing.topics.open<WindowResult<number>>('counts')
for (const at of [1_000, 2_000, 61_000]) await clicks.publish({ page: '/home', at })

const perMinute = (flow: Flow) =>
  flow
    .from(clicks, { time: (click) => click.at, maxDelay: '5s' })
    .keyBy((click) => click.page)
    .window('views', { size: '1m' }, aggregates.count())
    .to(counts)

const job = await althing.streams.run('page-views', perMinute, { until: 'end' }) // without `until` it keeps running
await job.done

for await (const { data } of counts.read({ until: 'end' })) console.log(data.key, data.startMs, data.value)
// /home 0 2
// /home 60000 1
await althing.close()
