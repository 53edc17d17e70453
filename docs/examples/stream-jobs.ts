import { open } from 'althing'
import { aggregates, type Flow } from 'althing/streams'

const althing = await open('memory:')
const payments = althing.topics.open<{ cents: number }>('payments')
await payments.publishMany([300, 450].map((cents) => ({ key: 'ada', data: { cents } })))

const spent = aggregates.sum(({ cents }: { cents: number }) => cents)
const totals = (flow: Flow) => flow.from(payments).keyBy().aggregate('spent', spent)
const job = await althing.streams.run('totals', totals, { until: 'end' })
await job.done

console.log(await althing.streams.state('totals', 'spent', 'ada')) // 750
await althing.close()
