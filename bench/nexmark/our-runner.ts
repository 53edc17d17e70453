// `URL JOB...`, where a job is `DATA/QUERY`. Runs them one after the other, and prints the CPU seconds of each.
import { open } from 'althing'
import type { Flow } from 'althing/streams'
import { maxDelaySeconds, type Tables } from './events.ts'
import { queries } from './queries.ts'

const [url = '', ...jobs] = process.argv.slice(2)
const althing = await open(url, { timeout: '60s' })
const { topics, streams } = althing
for (const job of jobs) {
  const [data = '', query = ''] = job.split('/')
  const { partitions } = await topics.open(`${data}-bid`).describe()
  const build = (flow: Flow): void =>
    queries[query]
      ?.pipeline(<Name extends keyof Tables>(table: Name) =>
        flow.from(topics.open<Tables[Name]>(`${data}-${table}`), {
          time: ({ at }) => at,
          maxDelay: 1_000 * maxDelaySeconds,
        }),
      )
      .to(topics.open(`${data}-${query}`))
  const before = process.cpuUsage()
  const options = { partitions: partitions.length, commitEvery: '1s', until: 'end' } as const
  await (await streams.run(`${data}-${query}`, build, options)).done
  const { user, system } = process.cpuUsage(before)
  process.stdout.write(`${(user + system) / 1e6}\n`)
}
await althing.close()
