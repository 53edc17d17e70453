import { inspect } from 'node:util'
import { measureCaches } from './cache/cache-headline.ts'
import { measurePartition } from './partition/partition-headline.ts'
import { measureResilience } from './resilience/resilience-headline.ts'
import { measureScheduler } from './scheduler/scheduler-headline.ts'
import { measureTracing } from './tracing/tracing-headline.ts'
import { measureTraffic } from './traffic/traffic-headline.ts'

const headlines = {
  cache: measureCaches,
  partition: measurePartition,
  resilience: measureResilience,
  scheduler: measureScheduler,
  tracing: measureTracing,
  traffic: measureTraffic,
} as const

const usage = `Usage: npm run headline -- NAME

Measures what a block is known for, live and beside the usual way. Names: ${Object.keys(headlines).join(', ')}
Options of scheduler: --seconds N (120), --simulated (1,000 workers), --json
Options of tracing: --trials N (200), --seed N (1), --overhead (only what tracing costs)
`

const [name = '', ...args] = process.argv.slice(2)
if (Object.hasOwn(headlines, name)) {
  try {
    process.stdout.write(await headlines[name as keyof typeof headlines](args))
  } catch (error) {
    process.stderr.write(`${inspect(error)}\n`)
    process.exitCode = 1
  }
} else {
  process.stderr.write(usage)
  process.exitCode = name === '--help' ? 0 : 2
}
